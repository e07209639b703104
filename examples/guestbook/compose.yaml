# A guest book behind nginx, with PostgreSQL and Redis. docs/tutorial-service.md walks through it.
services:
  proxy:
    image: nginx
    restart: always
    depends_on:
      app: {condition: service_healthy}
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    x-mezzo:
      route: {host: "${DOMAIN:?}", port: 80}

  app:
    build: .
    restart: always
    environment:
      DB_PASSWORD: ${DB_PASSWORD:?}
    depends_on:
      db: {condition: service_healthy}
      redis: {condition: service_started}

  db:
    image: postgres:17
    restart: always
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h db
      interval: 5s
      start_period: 1m

  redis:
    image: redis
    restart: always

volumes:
  data:
