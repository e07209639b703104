# The command of the first node. It runs in the sandbox.
mpiexec=$1 ranks=$2 hosts=$3 address=$4

# mpiexec calls this instead of ssh, with a node's name and a command.
cat >.mpi/remote <<'END'
#!/bin/sh
file=${0%/*}/$1
shift
case $file in
*-0) if [ -p "$file" ]; then printf '%s\n' "$*" >"$file"; else eval "$*"; fi ;;
*) printf '%s\n' "$*" >"$file.new" && mv "$file.new" "$file" ;;
esac
END
chmod +x .mpi/remote
: >>.mpi/stdin

# Each node has its own sandbox, environment and share of the CPUs, so mpiexec must not pass on ours or bind ranks.
case $("$mpiexec" --version 2>&1) in
*HYDRA*)
	set -- "$mpiexec" -launcher rsh -launcher-exec "$PWD/.mpi/remote" -hosts "$hosts" -localhost "$address" -genvnone
	# Even so, it sends its environment to whoever connects to its port. So it gets only its own settings, and none of the task's
	# secrets. This node's ranks start from a shell that has them.
	mkfifo .mpi/mezzo-node-0
	eval "$(cat .mpi/mezzo-node-0)" &
	for name in $(env | sed -nE 's/^((HYDRA|MPIEXEC|MPICH|MPIR|I_MPI)_[A-Z0-9_]*|PATH|LD_LIBRARY_PATH|TMPDIR)=.*/\1/p'); do
		eval "set -- \"$name=\$$name\" \"\$@\""
	done
	set -- env -i "$@"
	;;
*OpenRTE* | *"Open MPI"*)
	# If the user's account has no shell, as with nobody, Open MPI asks this variable, and warns unless it knows the answer.
	case $SHELL in */*sh) ;; *) export SHELL=/bin/sh ;; esac
	# The other nodes get this setting too, and crash unless its first word is a program that they have.
	set -- "$mpiexec" --mca plm_rsh_agent "/bin/sh $PWD/.mpi/remote" --mca plm_rsh_no_tree_spawn 1 --mca routed direct --mca if_base_do_not_resolve 1 \
		--leave-session-attached --host "$hosts" --map-by slot --bind-to none --allow-run-as-root
	# Bridges for containers have the same address on every machine, so a rank would connect to itself. Open MPI takes these names as
	# prefixes. It refuses to run if the user or the site has also listed interfaces to include.
	# A single node needs no list, and ompi_info is slow.
	if [ "$hosts" != "${hosts%,*}" ] && ! { env; ompi_info --parsable --level 9 --param btl tcp 2>/dev/null; } |
		grep -Eq '^OMPI_MCA_btl_tcp_if_(in|ex)clude=|:btl_tcp_if_(in|ex)clude:source:[^d]'; then
		set -- "$@" --mca btl_tcp_if_exclude lo,docker,br-,virbr,mezzo,cni,veth,mzc
	fi
	;;
*)
	echo "mezzo: $mpiexec is missing on the agent, or is neither Open MPI's nor MPICH's; install one of them, or pass --mpiexec or --image" >&2
	exit 125
	;;
esac
exec "$@" -wdir / -n "$ranks" /bin/sh -c 'cd "$MESOS_SANDBOX" && . .mpi/rank' <.mpi/stdin
