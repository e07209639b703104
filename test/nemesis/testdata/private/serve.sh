# Serves the job's name, and keeps reporting whom the job reaches. store/db has no way out, so store/app reports for it.
mkdir -p /www/cgi-bin
echo "$MEZZO_JOB" >/www/name
cat /probe.sh >/www/cgi-bin/probe
chmod +x /www/cgi-bin/probe
[ "$MEZZO_JOB" != store/db ] || exec httpd -f -p 8080 -h /www
httpd -p 8080 -h /www

# report JOB HOST
report() {
	result=$(timeout 4 wget -qO- "http://$2:8080/cgi-bin/probe?$hosts") &&
		next=$(wget -qO- --post-data "$result" "$records/private?job=$1")
}

while :; do
	report "$MEZZO_JOB" 127.0.0.1
	[ "$MEZZO_JOB" != store/app ] || report store/db db
	hosts=$next
	sleep 2
done
