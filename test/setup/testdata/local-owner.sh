# Who can use `mezzo local`, which the user daemon has started through sudo. $flags are its flags, and $ports those of its HTTP servers.
as() { setpriv --reuid "$1" --regid 65534 --clear-groups env HOME=/nonexistent "${@:2}"; }
cat >probe <<END
for port in $ports; do curl -s -o /dev/null -w ' %{http_code}' "\$@" http://127.0.0.1:\$port/health; done
echo
END
all() { tr ' ' '\n' | sort -u | xargs; }

start env SUDO_UID="$(id -u daemon)" mezzo local $flags
await '[ "$(sh probe | all)" = 200 ]'
echo "the person: $(as daemon sh probe | all)"
echo "a stranger: $(as nobody sh probe | all)"
echo "the host name: $(sh probe -H "Host: $(hostname)" | cut -d' ' -f2,3 | all)"
as nobody mezzo run --user root -- 'echo "I am $(id -un)"' 2>&1 || echo "status $?"
as nobody mezzo job status 2>&1 || echo "status $?"
echo "a task: $(mezzo run -q --user nobody -- "$(cat probe)" | all)"

# The fetcher runs as the task's user.
mkdir site
echo uploaded >site/file
cat >reader.hcl <<'END'
job "reader" {
  type = "batch"
  task {
    command = "grep -r uploaded --include file ."
    user    = "nobody"
    upload "site" {}
  }
}
END
mezzo job run reader.hcl

# A task stays admitted when it has outlived the process that started it.
cp probe /run/bin/probe
mezzo job run - <<'END'
job "lasting" {
  task {
    command = "while sleep 0.2; do sh /run/bin/probe; done"
    user    = "nobody"
  }
}
END
task=$(pgrep -o -f '^[^ ]*sh -c while sleep')
kill -KILL $pid
await_end '^(mezzo(d|-jobs)?|isolator-linux)$'
start mezzo local $flags
: >"/proc/$task/cwd/stdout"
await "tail -n 1 /proc/$task/cwd/stdout | grep -aE ' 200\$' | grep -av 403"
echo "the task from before is served"

find /var/lib/mezzo-local -type f >files
[ -s files ]
readable=$(as nobody xargs -d '\n' -n 1 sh -c '[ ! -r "$0" ] || echo "$0"' <files)
echo "files for a stranger: [$readable]"
stop
echo "markers: [$(find /run -name '*.local')]"
