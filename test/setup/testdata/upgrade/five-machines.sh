# shellcheck shell=bash disable=SC2154
release good
pack good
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

step the upgrade
leader=$(admin master list | sed -n 's/^\(m[123]\) .* leader .*/\1/p')
upgrade good --backup before.backup 2>&1 | tee upgraded
sed -n 's/^Upgrading the \([a-z]*\) .* on \(m.\)\.$/\1 \2/p' upgraded >order
same "$(cut -d ' ' -f 1 order | xargs)" 'masters masters masters other other job job job'
same "$(sed -n 3p order)" "masters $leader"
test -s before.backup
for n in 1 2 3; do same "$(runs $n master) $(runs $n jobs)" "$new $new"; done
for n in 1 2 3 4 5; do
	same "$(runs $n agent)" $new
	on $n grep -q "$(sha256sum <shared/good/usr/lib/mezzo/isolator-cgroups | cut -d ' ' -f 1)" $dir/agent.lock.json
	lacks 'upgrade|mezzo-(old|new)' on $n ls -A /mnt/bin $dir
done

step a second run changes nothing
processes=$(pids 1 2 3 4 5)
upgrade good | grep "All daemons run $new"
same "$(pids 1 2 3 4 5)" "$processes"

step nobody has noticed
same "$(tasks)" "$before"
admin exec client -- busybox cat answers >answers-inside
for file in answers answers-inside; do
	echo "$file: $(wc -l <$file)"
	same "$(sort -u $file)" hello
	(($(wc -l <$file) > 20))
done
echo all steps have passed
