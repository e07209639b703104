package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Kind says which daemons a machine runs.
type Kind string

const (
	// MasterKind runs a master, a job scheduler and an agent.
	MasterKind Kind = "master"
	// AgentKind runs only an agent.
	AgentKind Kind = "agent"
)

func (k Kind) daemons() []daemon {
	if k == MasterKind {
		return allDaemons()
	}
	return []daemon{agent}
}

// state is how far a machine's setup has come. States advance in the order below, except that `following` returns to `starting`.
type state string

const (
	// preparing means that the machine's keys and files are being written. No daemon has used them, and Join still needs the token.
	preparing state = "preparing"
	// starting means that all files are written, and the operator may now edit them. The cluster may not have accepted
	// all daemons yet.
	starting state = "starting"
	// member means that all daemons have been ready at least once.
	member state = "member"
	// following means that the cluster was restored from a backup, and this machine is stopping its daemons and preparing to rejoin.
	following state = "following"
	// leaving means that the machine's tasks are ending, and that the cluster is removing it.
	leaving state = "leaving"
	// left means that the machine is out of the cluster. The only remaining step is to move its files aside.
	left state = "left"
)

// origin is the command that set up a machine.
type origin string

const (
	byInit origin = "init"
	byJoin origin = "join"
)

// DefaultPort is the first of a machine's ports, where the master serves its API.
const DefaultPort = 5050

// port is the offset of a port from the machine's first port.
type port int

const (
	masterPort port = 0
	agentPort  port = 1
	linkPort   port = 2
	raftPort   port = 3
	tunnelPort port = 4
	jobsPort   port = 5
	groupPort  port = 6
	dnsPort    port = 7 // used by the job scheduler if dns_listen is set

	lastPort port = clusterfile.DaemonPorts - 1
)

// record is the content of machine.json. It has no secrets.
type record struct {
	Settings

	State    state  `json:"state"`
	Kind     Kind   `json:"kind"`
	Origin   origin `json:"origin"`
	Hostname string `json:"hostname"`
	// Alias is the operator's --address, if the daemons can't listen on it.
	Alias string `json:"alias,omitempty"`
	// Masters lists the masters' addresses as of the machine's setup.
	Masters []string `json:"masters"`
	// Fingerprint is the fingerprint of the cluster's CA. It's empty until init has created the CA.
	Fingerprint string `json:"fingerprint"`
	// AgentOnNetwork is set if the agent is on the cluster network.
	AgentOnNetwork bool `json:"agent_on_network,omitempty"`
	// OfferedPorts lists the ports that the agent offers to tasks. It's empty if Resources lists ports. The ports are
	// chosen only once, because an agent that loses resources can't keep its tasks.
	OfferedPorts []clusterfile.PortRange `json:"offered_ports,omitempty"`
	// Traits choose the daemons' defaults. They're nil until the daemons have short files.
	Traits *clusterfile.Traits `json:"traits,omitempty"`
	// Restored is the time of the backup that init restored the cluster from, if any.
	Restored time.Time `json:"restored,omitzero"`
	// KeysElsewhere is set for a master's machine that has left, if a remaining master has shown that it has the keys.
	KeysElsewhere bool `json:"keys_elsewhere,omitempty"`
}

func (r *record) at(p port) string { return net.JoinHostPort(r.Address, strconv.Itoa(r.Port+int(p))) }

func portOf(address string) int {
	_, text, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(text)
	return number
}

// hosts returns the names in a master's certificate. It skips host names that aren't valid in a certificate.
func (r *record) hosts() []string {
	hosts := []string{r.Address}
	for _, host := range []string{r.Hostname, r.Alias, r.PublicAddress} {
		if !slices.Contains(hosts, host) && (certificate.Machine{host}).Check() == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// publicMaster returns the host:port of the machine's master at its public address, or "".
func (r *record) publicMaster() string {
	if r.PublicAddress == "" || r.Kind != MasterKind {
		return ""
	}
	return net.JoinHostPort(r.PublicAddress, strconv.Itoa(r.Port+int(masterPort)))
}

func (m *Machine) recordFile() string { return filepath.Join(m.config, clusterfile.RecordFile) }

// load returns the machine's record, or nil if it has none.
func (m *Machine) load() (*record, error) {
	data, err := textfile.Read(m.recordFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the machine's record: %w", err)
	}
	r := &record{}
	err = json.Unmarshal(data, r)
	if err != nil || !slices.Contains([]state{preparing, starting, member, following, leaving, left}, r.State) {
		return nil, fmt.Errorf("%s is damaged, or from a later release; put back a copy, which this command and the daemons need", m.recordFile())
	}
	m.followCA(r)
	return r, nil
}

func (m *Machine) advance(r *record, to state) error {
	if saved, _ := m.load(); saved != nil && r.Traits == nil { // the agent adds the traits when it shortens long files
		r.Traits = saved.Traits
	}
	r.State = to
	data, _ := json.MarshalIndent(r, "", "  ") // can't fail
	return writeFile(m.recordFile(), append(data, '\n'), 0o644)
}
