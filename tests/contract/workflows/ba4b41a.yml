# The README also plays the shipped playbooks on servers, as test_ansible_playbook.py does.
readme:
  - provision up --nodes 3 --cpus 2 --memory 2048
  - provision bootstrap
  - provision verify
  - provision status
  - provision ssh swarm-node-1 docker node ls
  - provision node demote 2; test $? = 2
  - provision up --nodes 5
  - provision bootstrap
  - provision plan --nodes 3
  - provision node drain swarm-node-2
  - provision down
