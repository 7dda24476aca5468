# A fixed salt gives the same hash. Both tools need libxcrypt for that.
- hosts: web1
  gather_facts: false
  tasks:
    - copy:
        dest: "{{ work }}/out"
        content: |
          {{ 'a' | password_hash('sha512', 'saltsalt', rounds=5000) }}
          {{ 'a' | password_hash('sha256', 'sixteencharacter', rounds=1001) }}
          {{ 'a' | password_hash('md5', 'saltsalt') }}
          {{ 'a' | password_hash('bcrypt', 'abcdefghijklmnopqrstuv', rounds=4, ident='2y') }}
