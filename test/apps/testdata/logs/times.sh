# Prints $megabytes of output on each of three machines, and then how many milliseconds searches in it take, beside grep.
timed() {
	local began
	began=$(date +%s%3N)
	"${@:2}" >found 2>notes
	echo "took $1 $(($(date +%s%3N) - began))"
}
cat >job.hcl <<END
job "loud" {
  type = "system"
  task {
    mem     = $((megabytes + 128)) # the machines' disks are in memory
    command = <<-SCRIPT
      awk 'BEGIN { srand(1); for (n = 0; n < 10000; n++) printf "10.1.%d.%d GET /items/%d?page=%d status=200 bytes=%06d agent=Mozilla/5.0 trace=%016d\\n", rand()*256, rand()*256, rand()*1e6, rand()*50, rand()*1e6, rand()*1e9 }' >lines
      for n in \$(seq \$(($megabytes * 500000 / \$(wc -c <lines)))); do cat lines; cat lines >&2; done
      echo Traceback; sleep 10; echo recent; exec sleep 9999
    SCRIPT
  }
}
END
as shop-dev job run job.hcl >/dev/null
eventually '[ $(as shop-dev logs loud --grep ^recent | wc -l) = 3 ]'
files=$(find disk*/machine -name 'std*' -path '*/runs/*' -type f)
for _ in 1 2 3 4 5; do
	timed grep grep -hF Traceback $files
	[ "$(wc -l <found)" = 3 ]
	timed search as shop-dev logs loud --grep Traceback
	[ "$(wc -l <found)" = 3 ]
	timed since as shop-dev logs loud --since "$(date -d "@$(($(stat -c %Y $files | sort -n | tail -n 1) - 9))" +%FT%T)"
	[ "$(grep -c recent found)" = 3 ]
	timed ps as shop-dev ps
done | awk '{ total[$2] += $3 } END { for (name in total) print "took", name, total[name] / 5 }'
