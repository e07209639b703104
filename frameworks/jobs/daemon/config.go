package daemon

import (
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// DefaultAddress is where the API listens unless the configuration says otherwise.
const DefaultAddress = "127.0.0.1:5055"

// Config is the scheduler's configuration. docs/reference/settings.md is generated from the comments on its fields.
type Config struct {
	// DataDir is the folder that has the jobs and their secrets.
	DataDir string `hcl:"data_dir"`
	// EncryptionKeyFile is a file outside data_dir with a key that encrypts data_dir and backups. It has a key in each line, in hex or
	// base64. The first one encrypts, and the others only decrypt. Without it, secrets are stored unencrypted.
	EncryptionKeyFile string `hcl:"encryption_key_file,optional"`
	// AuditSizeMiB is how many MiB the audit records in data_dir may take, at least 16. By default, it's 256. See docs/security.md#the-audit-trail.
	AuditSizeMiB int64 `hcl:"audit_size_mib,optional"`
	// MaxUploadMiB is how many MiB one upload may have when it's compressed. By default, it's 100. See docs/images.md#send-a-folder-with-a-job.
	MaxUploadMiB int64 `hcl:"max_upload_mib,optional"`
	// TeamUploadsMiB is how many MiB the uploads of each team may take in data_dir. By default, it's 40 times max_upload_mib.
	TeamUploadsMiB int64 `hcl:"team_uploads_mib,optional"`
	// TeamImagesMiB is how many MiB the images of each team may take in data_dir. By default, it's 20480, which is 20 GiB.
	TeamImagesMiB int64 `hcl:"team_images_mib,optional"`
	// Masters are the addresses of the masters' HTTP APIs, or one zk:// URL.
	Masters []string `hcl:"masters,optional"`
	// CAFile is the CA certificate of the masters and of the other schedulers. It turns on TLS to the masters.
	CAFile string `hcl:"ca_file,optional"`
	// Listen is the host:port of the API.
	Listen string `hcl:"listen,optional"`
	// Advertise is the host:port at which other schedulers reach the API. By default, it's `listen`.
	Advertise string `hcl:"advertise,optional"`
	// CertFile is the API's certificate. It turns on TLS.
	CertFile string `hcl:"cert_file,optional"`
	// KeyFile is the certificate's private key.
	KeyFile string `hcl:"key_file,optional"`
	// Insecure allows other addresses than loopback without TLS or authentication.
	Insecure bool `hcl:"insecure,optional"`
	// ClusterKeyFile is the file with the key in the masters' scheduler_key_file. With it, the scheduler also gets teams, admins and monitors
	// from `mezzo team apply`, without a restart. Whoever has the key can sign in as any of those teams.
	ClusterKeyFile string `hcl:"cluster_key_file,optional"`
	// Admins may use all teams, list the schedulers, and take backups.
	Admins []string `hcl:"admins,optional"`
	// Monitors may read the metrics of all teams, which name their jobs, and do nothing else. List Prometheus's principal here.
	Monitors []string `hcl:"monitors,optional"`

	// DNSListen is the host:port of a DNS server for only dns_domain. Have your resolvers forward to it, and let only them reach it: a
	// flood over UDP can drop their queries. Queries can have up to 512 bytes.
	DNSListen string `hcl:"dns_listen,optional"`
	// TaskDNSListen is the host:port at which agents ask for names on behalf of tasks, over UDP and TCP, or "off". By default, it's `listen`.
	// It can share its port with the API, and answers only queries with a team's signature. All schedulers must use the same port.
	TaskDNSListen string `hcl:"task_dns_listen,optional"`
	// DNSDomain is the domain of the jobs' names.
	DNSDomain string `hcl:"dns_domain,optional"`
	// DefaultNetwork is the network of new jobs that have an image and no `networks`, such as "cluster". Without it, they use their agents'
	// network. Jobs that already exist stay where they are. With any value, such as "host", the name host in `networks` means the agents'
	// network.
	DefaultNetwork string `hcl:"default_network,optional"`
	// OwnerOnly makes an API on loopback refuse the machine's other accounts. It isn't a setting: a scheduler without a configuration
	// has it, because it would otherwise lend them its own rights in `mezzo local`.
	OwnerOnly bool

	// RaftListen is the host:port for other schedulers.
	RaftListen string `hcl:"raft_listen,optional"`
	// RaftAdvertise is the host:port that other schedulers should connect to. By default, it's raft_listen.
	RaftAdvertise string `hcl:"raft_advertise,optional"`
	// RaftPeers are those addresses of all schedulers, including this one. Without it, a scheduler with cluster_key_file follows the list that
	// `mezzo cluster` keeps on the masters.
	RaftPeers []string `hcl:"raft_peers,optional"`
	// RaftKeyFile is the file with the key that all schedulers share. Whoever has it can change every team's jobs.
	RaftKeyFile string `hcl:"raft_key_file,optional"`

	// Teams each get their own framework, jobs and secrets. Without cluster_key_file, there must be at least one.
	Teams []Team `hcl:"team,block"`
}

// Team is a team block.
type Team struct {
	Name string `hcl:"name,label"`
	// Role is the framework's role. By default, it's "*", or the principal's only role if policies don't allow that. The team keeps a
	// role that it got this way for as long as policies allow it.
	Role string `hcl:"role,optional"`
	// User runs the tasks that name no user. By default, it's nobody, or the principal's only user if policies don't allow that. If you
	// set it, it also wins over the USER of images, which most stock images don't expect.
	User string `hcl:"user,optional"`
	// Principal is what the framework logs in as. It's always a member. A team without one is open to everybody.
	Principal string `hcl:"principal,optional"`
	// SecretFile is the file with the principal's secret.
	SecretFile string `hcl:"secret_file,optional"`
	// Members are the principals that may use the team, and groups as "group:NAME".
	Members []string `hcl:"members,optional"`
	// Balancers are like `members`, but may only get endpoints.
	Balancers []string `hcl:"balancers,optional"`
	// DNS shows the addresses of the team's jobs to all teams' tasks, and to everybody who can reach dns_listen. Without it, only the
	// team's own tasks with `networks` resolve them: tasks on an agent's network could use each other's resolvers.
	DNS bool `hcl:"dns,optional"`
	// LocalUser is that of scheduler.Team. No file can set it.
	LocalUser string
}

var teamName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

// Normalize fills in the defaults, and checks the settings.
func (c *Config) Normalize() error {
	if len(c.Masters) == 0 {
		c.Masters = []string{"127.0.0.1:5050"}
	}
	c.Listen, c.DNSDomain = cmp.Or(c.Listen, DefaultAddress), cmp.Or(strings.ToLower(strings.Trim(c.DNSDomain, ".")), "mezzo")+"."
	c.Advertise, c.RaftAdvertise = cmp.Or(c.Advertise, c.Listen), cmp.Or(c.RaftAdvertise, c.RaftListen)
	exposed := func(master string) bool {
		return !strings.HasPrefix(master, "https://") && (c.CAFile == "" || strings.HasPrefix(master, "http://")) && !remoteauth.IsLoopback(strings.TrimPrefix(master, "http://"))
	}
	masters, err := address.Expand(strings.Join(c.Masters, ","))
	switch {
	case err != nil:
		return fmt.Errorf("read the masters' addresses: %w", err)
	case !c.Insecure && !remoteauth.IsLoopback(c.Listen) && c.CertFile == "":
		return fmt.Errorf("other machines can reach %s: set cert_file and key_file, or insecure = true", c.Listen)
	case !c.Insecure && slices.ContainsFunc(strings.Split(masters, ","), exposed):
		return errors.New("credentials and secrets would travel to the masters unencrypted: set ca_file, or insecure = true")
	case len(c.Teams) == 0 && c.ClusterKeyFile == "":
		return errors.New(`there is no team; set cluster_key_file, or add: team "default" {}`)
	}
	return cmp.Or(c.checkRaft(), c.checkAudit(), c.checkUploads(), c.normalizeTeams())
}

// followsList reports whether the Raft group follows the shared list of schedulers.
func (c *Config) followsList() bool {
	return c.ClusterKeyFile != "" && c.RaftListen != "" && len(c.RaftPeers) == 0
}

func (c *Config) checkRaft() error {
	switch host, _, _ := net.SplitHostPort(c.Advertise); {
	case len(c.RaftPeers) == 0 && c.RaftAdvertise+c.RaftKeyFile == "":
	case c.followsList() && c.RaftKeyFile == "":
		return errors.New("raft_listen needs raft_key_file, which can be the same file as cluster_key_file")
	case c.followsList() && net.ParseIP(hostOf(c.RaftAdvertise)).IsUnspecified():
		return fmt.Errorf("the other schedulers can't reach %s: set raft_advertise to an address of this machine", c.RaftAdvertise)
	case !c.followsList() && (c.RaftListen == "" || c.RaftKeyFile == "" || !slices.Contains(c.RaftPeers, c.RaftAdvertise)):
		return errors.New("several schedulers need raft_listen, raft_key_file, and raft_peers that include this one's raft_listen or raft_advertise")
	case len(slices.Compact(slices.Sorted(slices.Values(c.RaftPeers)))) != len(c.RaftPeers):
		return errors.New("raft_peers has an address twice")
	case host == "" || net.ParseIP(host).IsUnspecified() || remoteauth.IsLoopback(c.Advertise) && !remoteauth.IsLoopback(c.RaftAdvertise):
		return fmt.Errorf("the other schedulers can't reach %s: set listen or advertise to an address of this machine", c.Advertise)
	}
	slices.Sort(c.RaftPeers) // all must agree on the first
	return nil
}

func (c *Config) normalizeTeams() error {
	for n := range c.Teams {
		t := &c.Teams[n]
		err := resource.ValidateRole(cmp.Or(t.Role, resource.DefaultRole))
		switch {
		case !teamName.MatchString(t.Name):
			err = errors.New("a name has lowercase letters, digits and dashes")
		case slices.ContainsFunc(c.Teams[:n], func(o Team) bool { return o.Name == t.Name || o.Principal == t.Principal && t.Principal != "" }):
			err = errors.New("another team has the same name or principal")
		case (t.Principal == "") != (t.SecretFile == ""):
			err = errors.New("principal and secret_file go together")
		case t.Principal == "" && len(t.Members)+len(t.Balancers) > 0:
			err = errors.New("a team without a principal is open to everybody; set principal and secret_file")
		}
		if err != nil {
			return fmt.Errorf("team %q: %w", t.Name, err)
		}
	}
	return nil
}

// StoreOptions returns the settings of the store.
func (c *Config) StoreOptions(log *slog.Logger) (store.Options, error) {
	shared, err := c.openDocuments()
	if err != nil {
		return store.Options{}, err
	}
	return c.storeOptions(shared, log)
}

func (c *Config) storeOptions(shared *documents, log *slog.Logger) (store.Options, error) {
	o := store.Options{Dir: c.DataDir, API: "http://" + c.Advertise, Peers: c.RaftPeers, Listen: c.RaftListen, Address: c.RaftAdvertise, Log: log}
	blocks := c.teamBlocksRevision()
	o.About = func() group.About {
		return group.About{
			Version: version.Mezzo(), SharedTeams: shared.key != nil, Teams: shared.teamsRevision(), TeamBlocks: blocks,
			Unencrypted: c.EncryptionKeyFile == "",
		}
	}
	if c.followsList() {
		o.List = shared.list
	}
	if c.CertFile != "" {
		o.API = "https://" + c.Advertise
	}
	var err error
	if o.Keys, err = c.EncryptionKeys(); err != nil || c.RaftKeyFile == "" {
		return o, err
	}
	keys, err := listener.ReadSharedKeys(c.RaftKeyFile)
	if err != nil {
		return o, err
	}
	if o.TLS, err = listener.SharedKeyTLS("mezzo jobs v1", "a job scheduler", keys); err != nil {
		return o, fmt.Errorf("read raft_key_file: %w", err)
	}
	return o, nil
}

// teamBlocksRevision returns a hash of the settings about teams, which should be the same on all schedulers. It ignores their order.
func (c *Config) teamBlocksRevision() string {
	if len(c.Teams)+len(c.Admins)+len(c.Monitors) == 0 {
		return ""
	}
	sorted := func(list []string) []string { return slices.Sorted(slices.Values(list)) }
	lines := []string{fmt.Sprintf("%q %q", sorted(c.Admins), sorted(c.Monitors))}
	for _, t := range c.Teams {
		lines = append(lines, fmt.Sprintf("%q %q %q %q %q %q %t", t.Name, t.Principal, t.Role, t.User, sorted(t.Members), sorted(t.Balancers), t.DNS))
	}
	return document.Document{Version: 1, Data: []byte(strings.Join(sorted(lines), "\n"))}.Revision()
}

// trust returns the TLS settings for calls to masters and peers. They have no certificate, which would sign in all clients as the
// scheduler.
func (c *Config) trust() (*tls.Config, error) {
	if c.CAFile == "" {
		return nil, nil
	}
	trust, err := pemfile.Trust(c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("read ca_file: %w", err)
	}
	return trust, nil
}

// caOfAPI returns the certificates in ca_file if the API has TLS. It leaves out the file's other contents, because tasks get the result.
func (c *Config) caOfAPI() (certificates []byte, _ error) {
	if c.CertFile == "" || c.CAFile == "" {
		return nil, nil
	}
	text, err := textfile.Read(c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("read ca_file: %w", err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	return certificates, nil
}
