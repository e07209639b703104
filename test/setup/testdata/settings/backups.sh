PATH=/mnt/tmp/shared:$PATH
password=a-long-password
restic() { on 9 env RESTIC_REPOSITORY=/mnt/tmp/repository RESTIC_PASSWORD=$password restic --no-cache --retry-lock 1m "$@"; }
latest() { admin status | sed -n 's/^Backup: .* old, at m1:\([^ ]*\).*/\1/p' | grep .; }
metrics() { curl -fsS --cacert ca.pem -u "admin:$(cat admin)" https://$masters/metrics; }
configure() { printf 'machines "all" {\nmaster {\n%s\n}\n}\n' "$1" >cluster.hcl && apply --no-trial >/dev/null; }
variables() { printf 'RESTIC_REPOSITORY=/mnt/tmp/repository\nRESTIC_PASSWORD="%s"\n' "$1" >restic.env; }
to_restic='backup_restic_file = "/mnt/tmp/restic.env"'

# restores N FILE KEY starts a cluster from a backup, which must have the secret.
restores() {
	power_on "$1"
	serve "$1" init --restore "$2" --key "$3" >/dev/null
	eventually "masters=10.7.0.$1:5050 admin job secret list | grep word"
	reset "$1"
}

# backup_statuses LOGIN asks for both encrypted parts of a backup, and then for both plain ones, with the secret that the key gives a login.
backup_statuses() {
	local secret ask
	secret=$(printf 'mezzo scheduler login v1\0%s' "$1" | openssl dgst -sha256 -hmac "$(on 1 head -1 $dir/cluster.key)" -r | cut -c -64)
	ask=(curl -s -o /dev/null -w '%{http_code}\n' --cacert ca.pem -u "$1:$secret")
	{
		"${ask[@]}" -d '' "https://$masters/registry/backup?sealed"
		"${ask[@]}" 'https://10.7.0.1:5055/v1/backup?archive'
		"${ask[@]}" -d '' "https://$masters/registry/backup"
		"${ask[@]}" https://10.7.0.1:5055/v1/backup
	} | xargs
}

step the first backup needs no command
power_on 1
found
echo text | admin job secret set word
eventually latest
earliest=$(latest)
metrics | grep -x 'mezzo_backup_overdue 0'

step the key of the cluster gets no plain backup
same "$(backup_statuses mezzo-jobs)" '200 200 403 403'

step the logins that are derived from the key for others get no backup
admin team apply --yes - <<<'team "shop" {}' >/dev/null
for login in shop mezzo-metrics; do eventually "same \"\$(backup_statuses $login)\" '403 403 403 403'"; done

step the policies allow no backups from now on
admin policy pull /mnt/tmp/policies >/dev/null
cat >policies/site.rego <<'END'
package mezzo.authz

deny contains "no backups" if input.object.part == "backup"

deny contains "no backups" if input.object.path == "/registry/backup"
END
admin policy push /mnt/tmp/policies --yes >/dev/null
eventually "refused 'no backups' admin cluster backup refused.backup"

step after a change of the key, there is a new backup, and only a week of old ones
for day in {10..29}; do on 1 cp "$earliest" "$dir/backups/cluster-200001$day-000000.backup"; done
on 1 sh -c "openssl rand -hex 32 >>$dir/cluster.key"
restart master 1
eventually "latest | grep -vx $earliest"
same "$(on 1 ls $dir/backups | grep -c '\.backup$')" 14
on 1 cat "$(latest)" >local.backup
on 1 cat $dir/cluster.key >key
restores 5 local.backup key

step a wrong password is a problem, and shows nowhere
restic init >/dev/null
echo old | restic backup --stdin --stdin-filename cluster.backup --tag mezzo-cluster --host m1 --time '2020-01-01 00:00:00' >/dev/null
echo old | restic backup --stdin --stdin-filename cluster.backup --tag mezzo-cluster --host other --time '2020-01-01 00:00:00' >/dev/null
variables a-wrong-password
configure "$to_restic"
eventually "refused 'Problem: +on m1: the backup has failed: .*wrong password' admin status"
metrics | grep -x 'mezzo_backup_failing 1'
variables $password
eventually "admin status | grep 'Backup: .* and in the restic repository of /mnt/tmp/restic.env'"
cat attempt
for shown in 'status -o json' 'cluster export' audit; do lacks 'a-(long|wrong)-password' admin $shown; done
same "$(restic snapshots --json | jq -r '[.[] | select(.time < "2021") | .hostname] | join(" ")')" other
restic dump --host m1 latest cluster.backup >restic.backup
restores 6 restic.backup key

step a backup that is too large replaces nothing
good=$(latest)
mkdir -m 755 files
head -c 3000000 /dev/urandom >files/filler
printf 'job "large" {\ntask {\ncommand = "exec sleep 1000"\nupload "files" {}\n}\n}\n' >large.hcl
admin job run large.hcl >/dev/null
configure $'backup_interval = "10s"\nbackup_size = "1MiB"'
eventually "refused 'Problem: +on m1: the backup has failed: .*half of backup_size' admin status"
on 1 cmp "$good" restic.backup
eventually "lacks partial on 1 ls -a $dir/backups"

step a full disk replaces nothing
on 1 sh -ec "mkdir /run/small; mount -t tmpfs -o size=2m tmpfs /run/small; cp $good $dir/backups/last.json /run/small"
on 1 mount --bind /run/small $dir/backups
configure 'backup_interval = "10s"'
eventually "refused 'Problem: +on m1: the backup has failed: .*(no room|no space left)' admin status"
on 1 cmp "$good" restic.backup
on 1 umount --lazy $dir/backups

step without the job scheduler, the backup becomes overdue
eventually "latest | grep -vx $good"
on 1 sh -c "kill \$(cat $dir/jobs.pid)"
eventually "refused 'Problem: +on m1: the backup is overdue: waiting for the cluster' admin status"
metrics | grep -x 'mezzo_backup_overdue 1'
echo all steps have passed
