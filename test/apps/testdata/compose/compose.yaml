name: guest_book

x-app: &app
  image: guestbook
  env_file: app.env
  secrets: [db_password]

services:
  proxy:
    image: nginx
    restart: always
    ports: ["8080:80"]
    depends_on:
      app: {condition: service_started, restart: true}
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./site:/srv/site:ro
      - pages:/srv/pages:ro

  app:
    <<: *app
    restart: unless-stopped
    environment:
      GREETING: ${GREETING:-no greeting}
    volumes:
      - pages:/pages
      - ./notes:/notes
      - ./hours:/hours
      - ./last-guest.txt:/last-guest.txt
    healthcheck:
      test: [CMD, busybox, wget, -qO, /dev/null, "http://app:3000/cgi-bin/visit?health"]
      interval: 1s
      retries: 60
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
      redis_cache: {condition: service_started}

  migrate:
    <<: *app
    command: [sh, -c, "PGPASSWORD=$$(cat /run/secrets/db_password) psql -v ON_ERROR_STOP=1 -f /migrations/visits.sql"]
    volumes: ["./migrations:/migrations:ro"]
    depends_on:
      db: {condition: service_healthy}

  # Nothing waits for this service, and it must still run only once.
  warm_up:
    image: redis
    command: redis-cli -h cache INCR warm-ups
    depends_on:
      redis_cache: {condition: service_healthy}

  db:
    image: postgres
    restart: always
    command: postgres -c fsync=off
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
    volumes: ["db-data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h db
      interval: 1s
      retries: 120
    deploy:
      placement:
        constraints: [node.hostname == m1]

  redis_cache:
    image: redis
    restart: on-failure:3
    networks:
      default:
        aliases: [cache]
    healthcheck:
      test: [CMD, redis-cli, PING]
      interval: 1s
      retries: 60
    deploy:
      placement:
        constraints: [node.hostname == m2]

volumes:
  db-data:
  pages:

secrets:
  db_password:
    file: db_password.txt
