package scheduler

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// meetingPort is where the instances of a gang with networks meet, unless the job has a port named job.GangPort. It's PyTorch's default.
const meetingPort = 29500

// withRank adds the variables of an instance of a gang to its launch. Those that the job sets itself win.
func (t *Team) withRank(l core.Launch) core.Launch {
	if len(l.Peers) > 0 {
		v, env := *l.Version, gangVariables(l, t.Domain)
		maps.Copy(env, v.Spec.Task.Env)
		v.Spec.Task.Env, l.Version = env, &v
	}
	return l
}

// gangVariables returns what tells an instance its rank and its peers. domain is that of the team's names in DNS.
func gangVariables(l core.Launch, domain string) map[string]string {
	t := &l.Version.Spec.Task
	named, workers := t.PortIndex(job.GangPort), make([]string, len(l.Peers))
	for n := range l.Peers {
		peer := &l.Peers[n]
		host, port := peer.Address, meetingPort
		if named >= 0 {
			port = cmp.Or(t.Ports[named].To, peer.Ports[named].Number)
		}
		if len(t.Networks) > 0 { // its address there isn't known until it runs
			host = job.InstanceDNSName(peer) + "." + domain
		}
		workers[n] = net.JoinHostPort(host, strconv.Itoa(port))
	}
	config, _ := json.Marshal(map[string]any{ //nolint:errchkjson // only plain values
		"cluster": map[string]any{"worker": workers}, "task": map[string]any{"type": "worker", "index": l.Instance.Index},
	})
	host, port, _ := net.SplitHostPort(workers[0])
	rank, size := strconv.Itoa(l.Instance.Index), strconv.Itoa(len(workers))
	return map[string]string{
		"RANK": rank, "NODE_RANK": rank, "WORLD_SIZE": size, "LOCAL_RANK": "0", "LOCAL_WORLD_SIZE": "1", "MASTER_ADDR": host, "MASTER_PORT": port,
		// torchrun reads its options from these, and sets the ones above again for each of its processes.
		"PET_NODE_RANK": rank, "PET_NNODES": size, "PET_NPROC_PER_NODE": strconv.Itoa(max(1, t.GPUs)), "PET_MASTER_ADDR": host, "PET_MASTER_PORT": port,
		"TF_CONFIG": string(config),
	}
}
