readme and tutorial:
  - provision doctor
  - provision up --nodes 3 --cpus 2 --memory 2048
  - provision bootstrap swarm
  - provision verify
  - provision status
  - provision ssh 1 docker node ls
  - provision test roles/web
  - provision deploy stack --build shop
  - provision deploy example web
  - curl "http://$(provision machine ip swarm-node-1):8080"
  - provision ssh 1 curl http://127.0.0.1:8080
  - provision machine kill swarm-node-2
  - provision status; test $? = 2
  - provision up
  - provision bootstrap
  - provision verify
  - provision up --nodes 4
  - provision bootstrap
  - provision node ls
  - provision down
servers:
  - provision up --yes root@SERVER1 root@SERVER2 root@SERVER3
  - provision bootstrap swarm
  - provision verify
  - provision play site.yml -i inventory/
  - provision run all -i inventory/ -a uptime
ci:
  - '"$ACTION/provision.sh" test site.yml'
  - test -s reports/play.xml -a -s reports/verify.xml -a -s reports/test.html
  - '"$ACTION/provision.sh" clean'
drift:
  - provision up
  - provision bootstrap
  - provision play site.yml
  - provision cluster grant ci
  - provision cluster export --for ci ci.cluster
  - PROVISION_DIR=runner PROVISION_ACCESS=ci.cluster "$ACTION/provision.sh" drift site.yml
  - provision ssh 1 rm /etc/page
  - PROVISION_DIR=next-runner PROVISION_ACCESS=ci.cluster "$ACTION/provision.sh" drift site.yml; test $? = 3
molecule:
  - provision test molecule/default
releases:
  - provision up --nodes 1
  - provision bootstrap swarm
  - provision deploy stack --build shop
  - echo 'ENV VERSION=2' >> shop/Dockerfile
  - provision deploy stack --build shop
  - provision deploy releases shop
  - provision deploy rollback shop
  - provision deploy prune shop
  - provision cluster home
deploy from ci:
  - provision up --nodes 1
  - provision bootstrap swarm
  - provision cluster grant ci
  - provision cluster export --for ci ci.cluster
  - PROVISION_DIR=runner provision cluster import ci.cluster
  - PROVISION_DIR=runner provision deploy stack --build shop
one inventory:
  - mkdir production
  - printf '[swarm_managers]\nweb1 ansible_host=127.0.0.2 ansible_port=1\n[databases]\nweb1\n' > production/hosts.ini
  - printf 'machine_cpus=1\nmachine_memory=1G\n' | sed '1i[all:vars]' >> production/hosts.ini
  - provision up production/ --create
  - provision bootstrap swarm
  - provision verify
  - provision plan
  - provision run databases -a hostname
  - provision play site.yml --check --diff
  - provision play site.yml
  - provision down
rehearsals:
  - mkdir production
  - printf '[web]\nweb1 ansible_host=192.0.2.11\n' > production/hosts.ini
  - provision rehearse site.yml -i production
  - provision plan production --rehearse
  - provision up production --rehearse
  - provision play site.yml
  - provision snapshot save played
  - provision snapshot restore played --yes
  - provision down
