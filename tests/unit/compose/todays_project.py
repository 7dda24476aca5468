"""A project that uses the features of today's Compose."""

from pathlib import Path

from provision.stacks.project import find_files, read_project

FILES = {
    ".env": 'export PASSWORD="two words" # for the database\nTAG=2\n',
    "compose.yaml": """
x-provision: {env_file: compose}
include: [db/compose.yaml]
services:
  migrate:
    extends: {file: shared/base.yaml, service: app}
    ports: !reset []
    depends_on: {db: {condition: service_healthy}}
  web:
    extends: {file: shared/base.yaml, service: app}
    container_name: front
    cpus: 0.5
    shm_size: 1m
    tmpfs: /run:size=2m
    env_file: [.env, {path: local.env, required: false}]
    labels: {a: "1", b: "2"}
    develop: {watch: [{action: sync, path: ., target: /app}]}
    depends_on: {migrate: {condition: service_completed_successfully}}
  proxy: {image: proxy, restart: always, depends_on: [web]}
  tools: {extends: proxy, profiles: [tools], restart: "no"}
""",
    "compose.override.yaml": """
services:
  web: {ports: !override ["81:80"], labels: {a: !reset null}}
""",
    "shared/base.yaml": """
services:
  app: {image: "app:${TAG}", mem_limit: 64m, ports: ["80:80"], volumes: ["./conf:/conf:ro"]}
""",
    "db/.env": "VERSION=16\n",
    "db/compose.yaml": """
services:
  db: {image: "db:${VERSION}", volumes: ["rows:/data", "./init.sql:/init.sql"]}
volumes: {rows: }
""",
}


def read(files, warn=print, **options):
    """Write files to the current folder, and return their project."""
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    return read_project("st", find_files("st", (), ()), {}, warn, **options)
