# shellcheck shell=bash disable=SC2154 # sharing_test.go sets the variables
# Runs one mode of TestFourSystems. Each system has a team with a guarantee of 4 CPUs, and 0.4 more if it has a head.
systems="slurm ray spark mpi"
work=/mnt/tmp/work
mount --rbind /run /mnt # as on the machines
mkdir -m 777 work spark-home
cp "$source"/{*.py,task} work
mpicc.openmpi -o work/rank "$source/rank.c"
install -m 666 /dev/null work/tasks
install -m 666 /dev/null work/jobs
chmod -R a+rX work
printf '%s\n' '127.0.0.1 localhost' '10.7.0.1 m1' '10.7.0.2 m2' "10.7.0.254 $HOSTNAME" >hosts
chmod a+r hosts
for where in env 'on 1' 'on 2'; do
	$where mount --bind "$spark" /mnt/tmp/spark-home
	$where mount --bind /mnt/tmp/hosts /etc/hosts # Spark looks up the machines' names
done

teams slurm ray spark mpi
for name in spark mpi; do
	allow $name host # frameworks start their tasks on the machines' network
	as admin user add --for-team $name >$name
done
for name in $systems; do own_user "$name"; done # their tasks write to $work
declare -A quarter=([slurm]=4.4 [ray]=4.4 [spark]=4 [mpi]=4) player
for name in "${!quarter[@]}"; do
	cpus=cpus:${quarter[$name]}
	case $mode in
	static) as admin quota set "$name" --guarantee "$cpus" --limit "$cpus" ;;
	lent) as admin quota set "$name" --guarantee "$cpus" --lend cpus:4 --notice 1s --borrow ;;
	esac
done

# With a static quarter, a system's one worker stays up, and MPI's jobs don't compete for offers.
# With lending, Ray and Spark still keep one worker, because theirs take long to start.
case $mode in
static)
	workers=(--set max_workers=1 --set idle_timeout=3600 --set borrow=false)
	executors=(--conf spark.cores.max=4)
	mpi_at_once=1
	;;
lent)
	workers=(--set max_workers=4 --set idle_timeout=3)
	executors=(--conf spark.dynamicAllocation.enabled=true --conf spark.dynamicAllocation.maxExecutors=4
		--conf spark.dynamicAllocation.executorIdleTimeout=3s --conf spark.dynamicAllocation.minExecutors=1)
	mpi_at_once=4
	;;
esac
workers+=(--set cpus=4 --set head_cpus=0.4)

play_slurm() {
	head -c 48 /dev/urandom | base64 | as slurm-dev job secret set slurm-munge-key
	as slurm-dev install slurm --yes "${workers[@]}"
	as slurm-dev exec slurm/head -- python3 -B $work/play.py slurm "$size" 100
}

play_ray() {
	export HOME=$PWD RAY_AUTH_MODE=token RAY_AUTH_TOKEN=$RANDOM$RANDOM
	printf %s "$RAY_AUTH_TOKEN" | as ray-dev job secret set ray-token
	as ray-dev install ray --yes --set image=none --set private=false "${workers[@]}"
	RAY_API_SERVER_ADDRESS=http://$(as ray-dev job status ray/ | sed -n 's/.*dashboard=//p')
	export RAY_API_SERVER_ADDRESS
	eventually 'ray job submit -- true' # on a busy machine, the first submission can fail
	ray job submit -- python3 -B $work/play.py ray "$size" 100
}

play_spark() {
	local java='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData'
	export MESOS_NATIVE_JAVA_LIBRARY=$libmesos MEZZO_CA_FILE=ca.pem
	export JAVA_HOME=/usr/lib/jvm/default-java PYSPARK_PYTHON=/usr/bin/python3
	export SPARK_HOME=/mnt/tmp/spark-home SPARK_LOCAL_IP=10.7.0.254 SPARK_USER=daemon
	$SPARK_HOME/bin/spark-submit --master mesos://10.7.0.1:5050 --driver-java-options "$java" "${executors[@]}" \
		--conf spark.mesos.principal=spark --conf spark.mesos.secret.file=spark --conf spark.mesos.role=spark \
		--conf spark.executor.cores=4 --conf spark.executor.extraJavaOptions="$java" --conf spark.ui.enabled=false \
		--conf spark.executorEnv.JAVA_HOME=$JAVA_HOME --conf spark.driver.host=10.7.0.254 $work/play.py spark "$size" 100
}

play_mpi() {
	MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=mpi MEZZO_SECRET_FILE=mpi \
		python3 $work/play.py mpi "$size" "$mpi_at_once"
}

# sample prints the time, the machine's load, and the CPUs that each team's tasks hold.
sample() {
	curl -fsS --cacert ca.pem --user "admin:$(<admin)" https://10.7.0.1:5050/roles |
		jq -c --argjson load "$(cut -d ' ' -f 1 /proc/loadavg)" \
			'{time: now, $load, held: [.roles[] | {(.name): (.quota.consumed.cpus // 0)}] | add}'
}

mkdir -p "$records"
for name in $systems; do
	"play_$name" &>"$records/$name.log" &
	player[$name]=$!
done
fail() {
	tail -n 40 "$records/$1.log"
	as admin ps --all
	as admin queue
	false
}
for name in $systems; do
	until [ -e "work/$name.ready" ]; do
		kill -0 "${player[$name]}" && ((SECONDS < 200)) || fail "$name"
		sleep 0.5
	done
done
echo $((EPOCHSECONDS + 2)) >start
cp start "$records"
mv start work
while sleep 1; do sample; done >"$records/samples" &
sampler=$!
for name in $systems; do wait "${player[$name]}" || fail "$name"; done
kill $sampler
cp work/{tasks,jobs} "$records"
