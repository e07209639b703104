package scheduler

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// meetingPort is the rendezvous port of a gang's instances, unless the job has a port named job.GangPort. It's PyTorch's default.
const meetingPort = 29500

// withRank adds the gang's environment variables to an instance's launch. Variables that the job sets take precedence.
func (t *Team) withRank(l placement.Launch) placement.Launch {
	if len(l.Peers) > 0 && !l.Version.Spec.OneOff { // a node of `mezzo mpirun` has several ranks
		v, env := *l.Version, gangVariables(l, t.Domain)
		maps.Copy(env, v.Spec.Task.Env)
		v.Spec.Task.Env, l.Version = env, &v
	}
	return l
}

// gangVariables returns the environment variables that tell an instance its rank and its peers. Pass the team's DNS domain.
func gangVariables(l placement.Launch, domain string) map[string]string {
	t := &l.Version.Spec.Task
	named, workers := t.PortIndex(job.GangPort), make([]string, len(l.Peers))
	for n := range l.Peers {
		peer := &l.Peers[n]
		host, port := peer.Address, meetingPort
		if named >= 0 {
			port = cmp.Or(t.Ports[named].To, peer.Ports[named].Number)
		}
		if len(t.Networks) > 0 { // use a DNS name, because a container's address isn't known until it runs
			host = job.InstanceDNSName(peer) + "." + domain
		}
		workers[n] = net.JoinHostPort(host, strconv.Itoa(port))
	}
	config, _ := json.Marshal(map[string]any{ //nolint:errchkjson // only plain values
		"cluster": map[string]any{"worker": workers}, "task": map[string]any{"type": "worker", "index": l.Instance.Index},
	})
	host, port, _ := net.SplitHostPort(workers[0])
	rank, size := strconv.Itoa(l.Instance.Index), strconv.Itoa(len(workers))
	own, _, _ := net.SplitHostPort(workers[l.Instance.Index])
	env := map[string]string{
		"RANK": rank, "NODE_RANK": rank, "WORLD_SIZE": size, "MASTER_ADDR": host, "MASTER_PORT": port,
		// torchrun reads its options from the PET_ variables, and overrides the variables above for each of its processes.
		"PET_NODE_RANK": rank, "PET_NNODES": size, "PET_NPROC_PER_NODE": strconv.Itoa(max(1, t.GPUs)), "PET_MASTER_ADDR": host, "PET_MASTER_PORT": port,
		// Without PET_LOCAL_ADDR, the c10d rendezvous gives the peers a host name that they may not be able to resolve.
		"PET_LOCAL_ADDR": own,
		"TF_CONFIG":      string(config),
	}
	// An instance with several GPUs needs several processes, and Lightning only starts them if LOCAL_RANK is unset.
	if t.GPUs <= 1 {
		env["LOCAL_RANK"] = "0"
		env["LOCAL_WORLD_SIZE"] = "1"
	}
	if t.GPUs > 0 {
		// NCCL assumes that processes on one host share GPUs and /dev/shm. Instances don't, so give each instance its own host ID.
		env["NCCL_HOSTID"] = l.Instance.ID
	}
	if t.GPUs > 0 && len(t.Networks) == 0 {
		env["NCCL_SOCKET_IFNAME"] = ncclInterfaces(own)
	}
	return env
}

// ncclInterfaces returns the value of NCCL_SOCKET_IFNAME for the agent with the given address. By default, NCCL would
// also use the bridges and veths of other tasks, which don't lead to other machines.
func ncclInterfaces(address string) string {
	if net.ParseIP(address).IsLoopback() { // a cluster on one machine, which may have no other interface
		return "lo"
	}
	return "^lo,docker,br-,virbr,mezzo,cni,veth,mzc,mzw"
}
