# Runs services with Compose's protections as shop-dev, and looks at them from inside.
cat >compose.yaml <<'END'
name: shop
x-box: &box {image: box, mem_limit: 64m, stop_grace_period: 1s, command: [busybox, sleep, "1000"]}
services:
  plain: *box
  hardened:
    <<: *box
    command: [sh, -c, "busybox grep NoNewPrivs /proc/self/status >/tmp/main; exec busybox sleep 1000"]
    security_opt: ["no-new-privileges:true"]
    cap_drop: [ALL]
    cap_add: [CHOWN, SETGID, SETUID]
    read_only: true
    tmpfs: [/tmp]
    pids_limit: 20
    healthcheck: {test: "busybox grep 'NoNewPrivs:.1' /proc/self/status"}
  user:
    <<: *box
    user: "1000"
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, AUDIT_WRITE]
    storage_opt: {size: 50M}
  account:
    <<: *box
    user: nobody
    cap_drop: [CHOWN]
    userns_mode: auto
END
as shop-dev job run compose.yaml

# expect SERVICE WANTED COMMAND fails unless a line of shell prints what is wanted.
expect() {
	local got
	got=$(as shop-dev exec "shop/$1" -- sh -c "$3")
	[ "$got" = "$2" ] || { echo "$1: $3 prints $got, want $2"; exit 1; }
}
status() { echo "busybox awk '/^$1:/ { print \$2 }' ${2:-/proc/self/status}"; }

expect plain 0 "$(status NoNewPrivs)"
expect hardened 1 "$(status NoNewPrivs /tmp/main)"
expect hardened 1 "$(status NoNewPrivs)"
expect hardened 00000000000000c1 "$(status CapBnd)"
expect hardened 00000000000000c1 "$(status CapEff)"
expect hardened refused 'busybox touch /file || echo refused'
expect hardened refused 'busybox cp /bin/busybox /tmp; /tmp/busybox true || echo refused'
expect user 0000000020000400 "$(status CapBnd)"
expect user 0000000000000000 "$(status CapEff)"
expect account 0000000000000000 "$(status CapEff)"

many='sh -c "for n in \$(busybox seq 40); do busybox sleep 3 & done; wait" 2>/dev/null && echo all || echo some'
expect plain all "$many"
expect hardened some "$many"

echo 'services: {admin: {image: box, user: "1000", command: [busybox, "true"], cap_add: [NET_ADMIN]}}' >greedy.yaml
if as shop-dev job run -p greedy greedy.yaml >refusal 2>&1; then echo "NET_ADMIN is allowed"; exit 1; fi
cat refusal
[ "$(grep -o 'CAP_[A-Z_]*' refusal | sort -u)" = CAP_NET_ADMIN ]
echo "All protections hold"
