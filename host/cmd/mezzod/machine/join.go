package machine

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// maxMasterSkew is how far a new master's clock may be from the leader's. The leader also checks the skew, but by then
// the join token has been used up.
const maxMasterSkew = time.Minute

// ErrNoToken is returned by Join if the machine needs a token and has none.
var ErrNoToken = errors.New("this machine needs a token to join; get one with `mezzo cluster token`")

// Join adds this machine to the token's cluster. If the machine is already a member, Join only starts the daemons that
// aren't running, and the token may be nil.
func (m *Machine) Join(ctx context.Context, token *bootstrap.Token, o Options) error {
	return m.setUp(ctx, o, joining{m, token})
}

type joining struct {
	*Machine

	token *bootstrap.Token
}

func kindOf(t *bootstrap.Token) Kind {
	if t.Role == join.MasterRole {
		return MasterKind
	}
	return AgentKind
}

func (j joining) plan(ctx context.Context, r *record) error {
	if j.token == nil {
		return ErrNoToken
	}
	clusterPort := portOf(j.token.Masters[0])
	r.Kind, r.Origin, r.Port = kindOf(j.token), byJoin, cmp.Or(r.Port, min(clusterPort, maxPort), DefaultPort)
	r.Masters, r.Fingerprint = j.token.Masters, j.token.Fingerprint
	j.chooseAddress(ctx, r)
	cluster, err := bootstrap.Try(ctx, j.token, j.identity(r))
	if errors.Is(err, bootstrap.ErrUnreachable) {
		return withFirewallAdvice(err, r)
	} else if err != nil {
		return err
	}
	if err := checkAddress(r); err != nil {
		return err
	}
	if err := j.joinNetwork(ctx, r, cluster.Network); err != nil || r.Kind != MasterKind {
		return err
	}
	return checkNewMaster(ctx, r, cluster)
}

// checkNewMaster returns an error if the leader would refuse this machine's master.
func checkNewMaster(ctx context.Context, r *record, cluster bootstrap.Joined) error {
	switch {
	case slices.Contains(cluster.Masters, r.at(masterPort)):
		return fmt.Errorf("the cluster already has a master at %s. If that was this machine, and its data is lost, "+
			"first run `mezzo cluster leave %s` as an administrator", r.at(masterPort), r.Address)
	case len(cluster.Masters) >= raftstore.MaxMembers:
		return fmt.Errorf("a cluster can have at most %d masters; remove one first, or join with a token for agents", raftstore.MaxMembers)
	}
	skew, err := clockSkew(ctx, cluster)
	if err == nil && skew > maxMasterSkew {
		return fmt.Errorf("this machine's clock differs from the leader's by %s: synchronize both, as with `timedatectl set-ntp true`, and try again", skew)
	}
	return cmp.Or(err, checkSamePorts(r, cluster.Masters))
}

// checkSamePorts returns an error if a new master's ports differ from the other masters' ports. The ports must match
// because each job scheduler assumes that all schedulers serve DNS on the same port.
func checkSamePorts(r *record, masters []string) error {
	var theirs string
	for _, address := range masters {
		if _, theirs, _ = net.SplitHostPort(address); theirs == strconv.Itoa(r.Port) {
			return nil
		}
	}
	if theirs == "" {
		return nil
	}
	return fmt.Errorf("all masters need the same ports, or tasks can't resolve the names of jobs after a failover: pass --port %s. "+
		"For a second master on one machine, pass another --address", theirs)
}

func clockSkew(ctx context.Context, cluster bootstrap.Joined) (time.Duration, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cluster.CA)
	c, err := leader.New(leader.Config{Masters: cluster.Masters, TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	resp, err := c.Do(ctx, leader.Request{Method: http.MethodGet, Path: join.ClusterPath})
	if err != nil {
		return 0, fmt.Errorf("ask the masters for the time: %w", err)
	}
	defer resp.Body.Close()
	theirs, err := http.ParseTime(resp.Header.Get("Date"))
	return time.Since(theirs).Abs().Round(time.Second), err
}

func (j joining) resume(r *record) error {
	switch {
	case r.Origin == byInit && r.State != member:
		return fmt.Errorf("%s has begun on this machine; run it again, or undo it with %s", j.command("init"), j.command("leave --force"))
	case j.token == nil && r.State == preparing:
		return fmt.Errorf("the first attempt to join didn't get far enough, and %w, or use the same one again", ErrNoToken)
	case j.token == nil:
		return nil
	case j.token.Fingerprint != r.Fingerprint:
		return fmt.Errorf("this machine belongs to another cluster, at %s. Nothing changed. To move it, first run %s", r.Masters[0], j.command("leave"))
	case kindOf(j.token) != r.Kind && (r.Kind == AgentKind || r.State == preparing):
		return fmt.Errorf("this machine has joined with a token for another role. Nothing changed. To make it %s, first run %s",
			map[Kind]string{MasterKind: "a master", AgentKind: "only an agent"}[kindOf(j.token)], j.command("leave"))
	case !slices.ContainsFunc(j.knownMasters(r), func(known string) bool { return slices.Contains(j.token.Masters, known) }):
		j.say("The token names other masters than this machine knows. If the cluster has been restored there, run %s.", j.command("follow "+j.token.Masters[0]))
	}
	return nil
}

func (j joining) prepare(ctx context.Context, r *record) error {
	cluster, err := bootstrap.Join(ctx, j.token, j.identity(r))
	if err != nil {
		return err
	}
	if r.Masters = cluster.Masters; r.Kind == MasterKind {
		r.Masters = append(r.Masters, r.at(masterPort))
	}
	return j.configure(ctx, r)
}

// finish runs the `mezzo doctor` tests on the new machine, except for those that need a login.
func (j joining) finish(ctx context.Context, r *record, result *Result) error {
	trial := doctor.Trial{File: j.configFile(agent), New: true}
	for _, master := range r.Masters {
		if host, _, _ := net.SplitHostPort(master); r.AgentOnNetwork && master != r.at(masterPort) {
			trial.Schedulers = append(trial.Schedulers, net.JoinHostPort(host, strconv.Itoa(portOf(master)+int(jobsPort))))
		}
	}
	result.Findings = trial.Run(ctx)
	return ctx.Err()
}

// withFirewallAdvice appends to err the commands that open the masters' ports. It covers both ufw and firewalld,
// because we can't tell from here which firewall a master has.
func withFirewallAdvice(err error, r *record) error {
	tcp, udp := []port{masterPort, linkPort, jobsPort}, []port{tunnelPort, jobsPort}
	if r.Kind == MasterKind {
		tcp = []port{masterPort, linkPort, raftPort, jobsPort, groupPort}
	}
	numbers := func(ports []port) string {
		var texts []string
		for _, p := range ports {
			texts = append(texts, strconv.Itoa(portOf(r.Masters[0])+int(p)))
		}
		return strings.Join(texts, ",")
	}
	rules := strings.ReplaceAll(numbers(tcp), ",", "/tcp --add-port=") + "/tcp --add-port=" +
		strings.ReplaceAll(numbers(udp), ",", "/udp --add-port=") + "/udp"
	return fmt.Errorf("%w\nIf a master's machine has ufw or firewalld, open the ports there with one of these lines:\n"+
		"  ufw allow %s/tcp && ufw allow %s/udp\n  firewall-cmd --add-port=%[4]s && firewall-cmd --permanent --add-port=%[4]s",
		err, numbers(tcp), numbers(udp), rules)
}
