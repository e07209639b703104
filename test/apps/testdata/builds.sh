# Builds as under Compose. The agents' registry is the folder shared, which has the image box.
cluster 1
teams shop
laptop $(login)
cp shared/box:latest.tar box.tar # Buildah can't read a path with a colon
laptop buildah pull --quiet docker-archive:box.tar
laptop buildah tag box plain

m() { laptop mezzo "$@" 2>&1 | tee -a log-mezzo; return ${PIPESTATUS[0]}; }
# teammate has no builder.
teammate() { on 9 env PATH=/mnt/bin mezzo "$@" 2>&1 | tee -a log-mezzo; return ${PIPESTATUS[0]}; }
has() { m exec $1 -- sh -c "busybox cat $2 2>/dev/null || echo nothing"; }
version() { m job status $1 -o json | jq -e .version; }
# project NAME writes a Compose file with the services on stdin, which can use the anchor app.
project() {
	mkdir -p $1
	cat - >$1/services
	cat - $1/services >$1/compose.yaml <<-'END'
	x-app: &app {command: [busybox, sleep, "1000"], mem_limit: 32m, stop_grace_period: 1s, x-mezzo: {update: {healthy_for: 0s, drain: 0s}}}
	services:
	END
}

# Services use each other's images, and a secret comes from .env.
project names <<'END'
  base:
    <<: *app
    build:
      secrets: [token]
      cache_from: ["app:latest"]
      dockerfile_inline: |
        FROM plain
        RUN --mount=type=secret,id=token busybox wc -c </run/secrets/token >/length
  same: {<<: *app, image: names-base}
  child: {<<: *app, depends_on: [base], build: {dockerfile_inline: "FROM names-base\nCOPY code /"}}
  tools: {profiles: [never], build: {dockerfile_inline: "FROM scratch\nCOPY code /tool"}}
  user:
    <<: *app
    build:
      additional_contexts: {kit: "service:tools"}
      dockerfile_inline: "FROM plain\nCOPY --from=kit /tool /"
secrets: {token: {environment: TOKEN}}
END
echo TOKEN=hush-hush >names/.env
echo one >names/code
m job run names
echo "names: $(has names/same /length), $(has names/child /length) $(has names/child /code), $(has names/user /tool)"
m job run names
echo "unchanged: $(version names/base) $(version names/same) $(version names/child) $(version names/user)"
m job convert names >shown
m job history names/base -o json >>shown
laptop buildah images >>shown
echo "secrets shown: $(grep -c hush-hush shown log-mezzo | xargs); local names: $(grep -c localhost/mezzo/names/base shown)"
m job stop --purge names/

# A built image stays until the file names another one.
project kept <<'END'
  web: {<<: *app, image: "${IMAGE:-box}", build: {dockerfile_inline: "FROM plain\nCOPY code /"}}
  worker: {<<: *app, image: "box:latest", profiles: [later]}
END
echo one >kept/code
teammate job run kept
echo "pulled: $(has kept/web /code)"
m job run kept --build
teammate job run kept --profile later
echo "kept: $(has kept/web /code) in version $(version kept/web), and $(has kept/worker /code) for a new service"
cp shared/box:latest.tar shared/box:2.tar
laptop env IMAGE=box:2 mezzo job run kept
echo "another name: $(has kept/web /code)"
m job run kept --build
teammate job run kept --pull
echo "after --pull: $(has kept/web /code)"

# An image that the registry lacks is built. A plan builds it too, and changes nothing.
project absent <<'END'
  web: {<<: *app, image: absent, build: {dockerfile_inline: "FROM plain\nCOPY code /"}}
  worker: {<<: *app, image: absent, depends_on: [web]}
END
echo one >absent/code
refused 'no image builder' teammate job run absent
m job plan absent | grep 'building absent/web'
m job run absent
teammate job run absent
echo "absent: $(has absent/web /code) $(has absent/worker /code) in version $(version absent/web)"

# Podman under the name docker keeps the HEALTHCHECK.
project alias <<'END'
  web: {<<: *app, build: {dockerfile_inline: "FROM plain\nHEALTHCHECK CMD true"}}
END
ln -s $builders/bin/podman alias/docker
builder=/mnt/tmp/alias/docker m job plan alias
echo "check: $(laptop podman image inspect localhost/mezzo/alias/web | jq -ce '.[0].Healthcheck.Test // .[0].Config.Healthcheck.Test')"
