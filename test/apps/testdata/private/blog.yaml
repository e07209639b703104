name: blog
services:
  site:
    image: restic
    mem_limit: 64m
    stop_grace_period: 1s
    entrypoint: [sh, -c, 'echo $$MEZZO_JOB >/index.html; exec httpd -f -p 8080 -h /']
    networks: [edge]
networks:
  edge: {external: true}
