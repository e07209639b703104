power_on 1
found
for n in 2 3; do add $n --master; done
for n in 4 5; do add $n; done
masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
write first
apply

step a service gets two clients: one at a front door, and one in a container that uses its name
admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy --set machines=m4 --set mem=128 >/dev/null
admin job run - <<'END' >/dev/null
job "site" {
  count = 3
  constraint "hostname" { max_per = 1 }
  update { healthy_for = "0s" }
  task {
    image   = "box"
    command = "echo hello >index.html; exec busybox httpd -f -p 8080"
    mem     = 32
    port "http" { to = 8080 }
    health { path = "/" }
  }
  route {
    host = "site.test"
    tls  = "none"
  }
}
END
outside() { curl -fsS -m 20 -H 'Host: site.test' http://10.7.0.4/; }
eventually outside
admin job run - <<'END' >/dev/null
job "client" {
  constraint "hostname" { is = "m5" }
  update { healthy_for = "0s" }
  task {
    image   = "box"
    command = "while :; do busybox timeout 20 busybox wget -qO- http://site:8080/ 2>&1 || busybox date; busybox sleep 0.3; done >answers"
    mem     = 32
  }
}
END
while :; do outside 2>&1 || date; sleep 0.3; done >answers &
before=$(tasks)

step a setting of all three daemons
settings='master { cluster = "renamed" }
scheduler { dns_domain = "mezzo" }'
write second "$settings"
leader=$(admin master list | sed -n 's/^\(m[123]\) .* leader .*/\1/p')
apply 2>&1 | tee applied
same "$(sed -n 's/^Changing \(.*\)\.$/\1/p' applied | tail -n 1)" $leader
tasks_get second 1 2 3 4 5
for n in 1 2 3; do same "$(flag $n 5050 cluster)" renamed; done
on 5 mezzo config show $dir/agent.hcl | grep MARK

step a signed plugin
write second "$settings
$(mine 1.0.0)"
apply -m 'install mine'
tasks_get 'second 1.0.0' 1 2 3 4 5

step its upgrade
admin plugin rollout isolator mine 1.1.0 --healthy-for 2s
tasks_get 'second 1.1.0' 1 2 3 4 5
admin cluster export | grep -F '"1.1.0"'

step a version that fails every launch
refused 'no license is left' admin plugin rollout isolator mine 1.2.0 --healthy-for 2s
cat refusal
same "$(grep '^1\.2\.0 ' starts | sort -u | wc -l)" 1
tasks_get 'second 1.1.0' 1 2 3 4 5

step a master that does not start
admin cluster export >cluster.hcl
printf 'machines "masters" {\nhosts = ["m1", "m2", "m3"]\n%s\n}\n' "$(broken_hook)" >>cluster.hcl
refused 'nonsense' apply
cat refusal
same "$(grep -c '^Changing' refusal)" 1
eventually 'admin status'
admin master list | grep '^3 of 3 healthy'
admin cluster history

step nobody has noticed
same "$(tasks)" "$before"
admin exec client -- busybox cat answers >answers-inside
for file in answers answers-inside; do
	echo "$file: $(wc -l <$file)"
	same "$(sort -u $file)" hello
	(($(wc -l <$file) > 20))
done
echo all steps have passed
