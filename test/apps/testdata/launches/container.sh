# A member, the administrator and Docker take $rounds turns at a container that prints its address.
power_on 9
start_docker
tools docker load --quiet --input shared/box:latest.tar >/dev/null

# container NAME COMMAND... prints how long it takes until the address is printed, and until the command exits.
container() {
	local -
	local began=${EPOCHREALTIME/./} line
	set -o pipefail
	"${@:2}" /bin/busybox ip -4 -o address show eth0 | {
		read -r line
		echo "took $1-output $((${EPOCHREALTIME/./} - began))e-3"
		[[ $line == *' inet '* ]]
	}
	echo "took $1-exit $((${EPOCHREALTIME/./} - began))e-3"
	settle 0.1
}

take_turns() {
	container member as shop-dev run --quiet --image box --
	container admin as admin run --quiet --image box --network cluster --
	container docker tools docker run --rm --cpu-shares 102 --memory 32m box # the limits are Mezzo's defaults
}

take_turns >/dev/null # sets up each network
for _ in $(seq "$rounds"); do take_turns; done
stop_docker
