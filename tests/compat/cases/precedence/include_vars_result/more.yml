port: 80
url: "http://web:{{ port }}"
