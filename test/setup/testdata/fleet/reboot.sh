five_machines "" "$reboot_by_file"
start_load

step a clustered job, a service with a volume, a slow service without room for a third replica, and a batch job
admin job run - <<'END' >/dev/null
job "db" {
  count = 3
  constraint "hostname" { like = "m[245]" }
  constraint "hostname" { max_per = 1 }
  update { healthy_for = "0s" }
  task {
    image      = "box"
    command    = "busybox sleep 8; busybox touch /data/$HOSTNAME up; exec busybox sleep 7777"
    mem        = 32
    member_env = { MEMBER = "{index}" }
    volume "/data" { name = "default_db" }
    ready { args = ["busybox", "test", "-e", "up"] }
  }
}
job "slow" {
  count = 2
  constraint "hostname" { like = "m[45]" }
  constraint "hostname" { max_per = 1 }
  update { healthy_for = "0s" }
  task {
    image   = "box"
    command = "busybox sleep 30; busybox touch up; exec busybox sleep 6666"
    mem     = 32
    ready { args = ["busybox", "test", "-e", "up"] }
  }
}
job "wiki" {
  constraint "hostname" { is = "m4" }
  update { healthy_for = "0s" }
  task {
    image   = "box"
    command = "exec busybox sleep 8888"
    mem     = 32
    volume "/data" { name = "default_wiki" }
  }
}
END
admin job run --detach - <<'END' >/dev/null
job "report" {
  type = "batch"
  constraint "hostname" { is = "m5" }
  task {
    command = "exec sleep 9999"
    mem     = 32
  }
}
END
members() { pgrep -fxc 'busybox sleep 7777' || true; }
eventually "pgrep -fx 'sleep 9999' && same \$(members) 3"
while :; do members; sleep 0.2; done >members &
while :; do pgrep -fxc 'busybox sleep 6666' || true; sleep 0.2; done >replicas &

step the plan
admin cluster reboot --dry-run | tee plan
grep 'm4: the service default/wiki is down' plan
grep 'm5: the batch job or workspace default/report ends' plan
same "$(grep -c 'default/db lacks 1 of 3' plan)" 3
lacks 'site|slow|fewer than three' cat plan
refused 'pass --yes' admin cluster reboot
same "$(inactive)" ''

step the command is killed while the second machine is off
last=$(leader)
start_reboot
serve_reboots '[ "$rebooted" = "m4 m5 " ]'
on 9 sh -c 'kill -KILL $(pgrep -f "^[^ ]*mezzod? cluster reboot")'
cat rebooting
same "$rebooted" 'm4 m5 '
eventually 'admin cluster reboot --dry-run --timeout 10s'
same "$(inactive)" m5

step it continues
start_reboot
finish_reboot
same "$(xargs -n 1 <<<"$rebooted" | sort | xargs)" 'm1 m2 m3 m4 m5'
same "${rebooted: -3}" "$last "
same "$(inactive)" ''

step nobody has noticed
no_request_lost
same "$(sort -u members | xargs)" '2 3'
same "$(sort -u replicas | xargs)" '1 2'
eventually "pgrep -fx 'busybox sleep 8888' && same \$(members) 3"
echo all steps have passed
