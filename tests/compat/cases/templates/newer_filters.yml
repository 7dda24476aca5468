# Filters and their arguments from ansible-core 2.21 and 2.22.
# run: --vault-password-file password
- hosts: web1
  gather_facts: false
  vars:
    token: !vault |
              $ANSIBLE_VAULT;1.1;AES256
              66353065326135346137353566363339613465626536343266353861393765623765626331353834
              6530306265333034636330323865646563653431643265630a366437396462346131643432386665
              36643463613866646663313131353539666239363638613938336334306364393265376331313064
              3433623231353534380a366566353063376461643739613664623637303330333764626436646233
              6334
    settings: {user: shop, token: "{{ token }}"}
  tasks:
    - set_fact:
        key: "{{ 'k3y-value' | register_secret }}"
    - set_fact:
        failed_text: "{{ settings | to_yaml(vault_behavior='fail') }}"
      ignore_errors: true
    - copy:
        dest: "{{ work }}/results"
        content: |
          {{ 'a+b(c)|d-e{1}^$.?[*]' | regex_escape(re_type='posix_extended') }}
          {{ '%S.%f %%f' | strftime(61.25, utc=true) }}
          {{ key }} {{ ('is ' ~ key) | mask_secrets }} {{ key | mask_secrets(mask_placeholder='?') }}
          {{ 5 | register_secret(validation_action='ignore') }}
          {% for behavior in ['decrypt', 'redact', 'keep_encrypted'] %}
          {{ settings | to_nice_yaml(vault_behavior=behavior) }}
          {% endfor %}
