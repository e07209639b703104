as admin user add sam --group sre >sam
as admin user add ci >ci
as admin user add-framework shop framework >/dev/null
cp framework/shop.secret shop
as admin team apply --yes - >/dev/null <<'END'
team "shop" {
  owners    = ["shop-dev"]
  members   = ["group:sre"]
  deployers = { ci = ["prod/*"] }
}
END
as admin policy pull policies >/dev/null
cp shared/production.rego policies/
as admin policy check --strict policies
as admin policy push policies --yes
printf 'RESTIC_REPOSITORY=rest:http://10.7.0.254:8000/shop\nRESTIC_PASSWORD=x\n' >repository
eventually 'as sam job secret set prod-backups <repository'
echo hunter2 | as sam job secret set prod-password

echo CI deploys, and checks and templates work
cat >production.hcl <<'END'
job "prod/db" {
  task {
    image        = "restic"
    command      = "echo started; echo orders >/data/table; echo private >$MESOS_SANDBOX/dump; exec httpd -f -p 8080 -h /data"
    kill_timeout = "1s"
    secret "prod-password" { env = "PASSWORD" }
    health { command = "test -e /data/table" }
    file "/etc/peers" {
      content   = "%%{ for e in endpoints(\"staging\") }peer%%{ endfor }"
      template  = true
      on_change = "none"
    }
    volume "/data" {
      name = "shop_db"
      size = "32MiB"
      backup {
        secret   = "prod-backups"
        image    = "restic"
        schedule = "* * * * *"
      }
    }
  }
  update { healthy_for = "0s" }
}
END
# plain NAME SETTINGS runs a service as the team's owner, who isn't in the group.
plain() {
	printf 'job "%s" {\ntask {\nimage = "restic"\ncommand = "exec httpd -f -p $PORT"\nkill_timeout = "1s"\nport "http" {}\n%b\n}\n%s\n}\n' \
		"$1" "$2" 'update { healthy_for = "0s" }' | dev job run -
}
plain staging ''
as ci job run production.hcl
same "$(as sam exec prod/db -- cat /etc/peers)" peer
instance() { dev job status prod/db -o json | jq -er '.instances[0].id'; }
before=$(instance)
dev job scale staging 2
eventually '[ "$(as sam exec prod/db -- cat /etc/peers)" = peerpeer ]'
same "$(instance)" "$before"

echo nobody else enters
dev exec staging -- true
dev job exec-once staging -- version
dev logs prod/db | grep started
enters='only sre enters production'
refused "$enters" dev exec prod/db -- true
refused "$enters" as admin exec prod/db -- true
refused "$enters" dev attach prod/db
refused "$enters" dev forward prod/db 8080
refused "$enters" dev cp repository prod/db:/data/
refused "$enters|production's files" dev cp prod/db:/data/table .
for who in shop-dev shop; do refused "$enters" as $who exec prod/db -- mezzo:replace-files '' /etc/peers forged; done
refused "production's files" dev logs --file dump prod/db
same "$(as sam logs --file dump prod/db)" private

changes='only sre and CI change production'
refused "$changes" dev job exec-once prod/db -- true
refused "$changes" dev job run production.hcl
refused "$changes" dev job secret set prod-password <repository
refused "$changes" plain thief 'secret "prod-password" { env = "PASSWORD" }'
refused "$changes" plain thief 'volume "/data" {\nname = "shop_db"\nread_only = true\n}'
refused "$changes" plain thief 'volume "/data" {\nname = "shop_copy"\nbackup { secret = "prod-backups" }\n}'
refused "$changes" volume export stolen.tar
eventually 'as sam job volume export shop_db export.tar' # a backup may be running
refused "$changes" volume import export.tar
agent=$(curl -fsS --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5050/slaves | jq -er '.slaves[0].id')
refused 'only sre copies volumes' curl -sS --fail-with-body --cacert ca.pem -u "shop-dev:$(cat shop-dev)" \
	"https://10.7.0.1:5050/agents/$agent/volumes/export?driver=local&name=shop_db"

echo backups work
eventually "about '.backups.snapshots | length > 0'"
refused "$changes" volume restore
plain copy 'volume "/data" {\nname = "shop_copy"\nsize = "32MiB"\nbackup {\nsecret = "backups"\nimage = "restic"\n}\n}'
refused "$changes" dev job volume restore shop_copy --from shop_db
as sam job exec-once prod/db -- version

echo the data stays closed after a purge
as sam job stop --purge prod/db
refused "$changes" plain thief 'volume "/data" { name = "shop_db" }'
refused "$changes|not found" volume export stolen.tar # a refusal about a purged job doesn't say that it existed
eventually 'as sam job volume export shop_db export.tar'
