# Runs $launches tasks at once, without and with an image. Prints their rate, and the CPU time for each, including its cleanup.

# cpu_ms prints the CPU time of all processes on the machine, including those that have ended. A tick is 10 ms.
cpu_ms() { on 1 sh -c 'cat /proc/[0-9]*/stat' | awk '{ sub(/.*\) /, ""); ticks += $12 + $13 + $14 + $15 } END { print ticks * 10 }'; }

# at_once NAME [IMAGE]
at_once() {
	local before
	mezzo_batch "first-$1" 1 "${@:2}" >/dev/null # pulls the image, and sets up the team's network
	settle 0.5
	before=$(cpu_ms)
	timed "$1" mezzo_batch "$1" "$launches" "${@:2}" >duration
	settle 0.5
	awk -v tasks="$launches" -v cpu=$(($(cpu_ms) - before)) \
		'{ print "handles", $2 "s", tasks * 1000 / $3; print "took", $2 "-cpu", cpu / tasks }' duration
}

at_once task
at_once image-task box
