# shellcheck shell=bash
# A member's services get volumes for paths that weren't kept. The image "rows" has the VOLUME /rows.
dev() { as shop-dev "$@"; }

# run NAME COUNT BLOCKS [FLAGS] deploys a service that saves a file when it's stopped, as Redis does.
run() {
	dev job run - "${@:4}" <<-END
	job "$1" {
	  count = $2
	  task {
	    image   = "rows"
	    mem     = 64
	    command = "trap 'mkdir -p /data; echo saved >>/data/stops; exit' TERM; sleep 1000 & wait"
	    files   = { "/data/conf/mounted" = "not the container's own" }
	    $3
	  }
	}
	END
}
block() { printf 'volume "/data" {\n name = "%s"\n %s\n}' "$1" "$2"; }
inside() { dev exec "$1" -- sh -ec "$2"; }
describe() { inside db 'cd /data; stat -c "%n %u:%g %a %h %Y" . own own/* | tail -n +2; md5sum own/*'; }
instance() { dev job status "$1" -o json | jq -er '.instances[] | select(.phase == "running") | .id'; }

run db 1 ''
inside db 'cd /data; mkdir own; head -c 30M /dev/urandom >own/table; ln own/table own/link; chown -R 70:71 own; chmod 2750 own; chmod 640 own/table'
before=$(describe) original=$(instance db)

echo 'The files do not fit, so the instance keeps running.'
refused "can't copy the files at /data" run db 1 "$(block shop_db 'size = "16MiB"')"
eventually '[ "$(dev job volume list -o json | jq length)" = 0 ]'
[ "$(instance db)" = "$original" ]

echo 'The files follow into an anonymous volume, and from there into a named one.'
run db 1 "$(block shop_own 'anonymous = true')"
[ "$(describe)" = "$before" ]
[ "$(inside db 'cat /data/stops')" = saved ]
run db 1 "$(block shop_db '')"
[ "$(describe)" = "$before" ]
dev job rollback db 1
[ "$(describe)" = "$before" ]

echo 'Two instances cannot fill one volume.'
run web 2 ''
inside "$(instance web | tail -1)" 'echo picture >/data/upload'
refused 'of web would start without its files at /data' run web 2 "$(block shop_web 'shared = true')"
run web 2 "$(block shop_web 'shared = true')" --force

echo 'Mount points are no reason to refuse, but a deleted file, a new folder or a mode is.'
at() { printf 'volume "%s" {\n name = "%s"\n %s\n}\n' "$@"; }
run few 1 ''
inside few 'echo precious >/state.db; rm /etc/skel/.bashrc; chmod 700 /etc/default; mkdir /usr/lib/new'
for path in /etc/skel /etc/default /usr/lib; do
	refused "would start without its files at $path" run few 1 "$(at $path shop_db 'read_only = true')"
done
run idle 2 ''
run idle 2 "$(block shop_idle 'shared = true')"

echo 'A file cannot become a volume.'
refused 'that path is a file' run few 1 "$(at /state.db shop_state '')"
[ "$(inside few 'cat /state.db')" = precious ]
run few 1 "$(at /state.db shop_state ''; at /etc/skel shop_skel ''; at /etc/default shop_default '')" --force
inside few 'test -d /state.db; test ! -e /etc/skel/.bashrc; test "$(stat -c %a /etc/default)" = 700'

echo 'An image VOLUME that is kept from now on has its files.'
printf 'job "pg" {\n task {\n image = "rows"\n command = "exec sleep 1000"\n kill_timeout = "1s"\n }\n}\n' >pg.hcl
dev job run pg.hcl
inside pg 'echo precious >/rows/table'
sed -i '1a keep_image_volumes = true' pg.hcl
dev job run pg.hcl
dev job restart pg
[ "$(inside pg 'cat /rows/table')" = precious ]
echo 'All files have stayed.'
