name: shop
x-app: &app
  image: restic
  mem_limit: 64m
  stop_grace_period: 1s
  entrypoint: [sh, -c, 'echo $$MEZZO_JOB >/index.html; exec httpd -f -p 8080 -h /']
services:
  db:
    <<: *app
    volumes: [data:/data]
    healthcheck: {test: 'wget -qO- http://127.0.0.1:8080/', interval: 1s}
    x-mezzo:
      backup: {secret: backups, image: restic}
  migrate:
    <<: *app
    entrypoint: [wget, -qO-, 'http://db:8080/']
    depends_on: {db: {condition: service_healthy}}
  app:
    <<: *app
    healthcheck: {test: 'wget -qO- http://db:8080/', interval: 1s}
    depends_on: {migrate: {condition: service_completed_successfully}}
  proxy:
    <<: *app
    x-mezzo:
      route: {host: shop.example.com, port: 8080, tls: none}
volumes:
  data:
