web_user: web
web_port: 8080
