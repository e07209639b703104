package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/apiserver"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/marathon"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/reread"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// quotaShare limits a team's stored state to 1/8 of the machine's memory. With 4 GiB, a team can store 200,000 one-port instances.
const quotaShare = 8

// teams combines the teams in the config file with those in the shared document, for use by the API, the DNS servers and the leader.
type teams struct {
	config    *Config
	documents *documents
	server    *apiserver.Server
	log       *slog.Logger
	// login configures the client for the masters, but has no credentials. secrets holds each team block's secret, keyed by team name.
	login   leader.Config
	secrets map[string]func() string
	ca      []byte
	public  discovery.Public
	doors   *scheduler.Doors
	backups turn.Lines
	// monitoring is nil if the scheduler doesn't have the cluster key.
	monitoring *scheduler.Monitoring
	// tasks is nil if the DNS server for tasks is off. Set it before the first update.
	tasks *discovery.TaskDNS

	mu sync.Mutex
	// open maps names to teams. The map is replaced, never modified.
	open map[string]*openTeam
	// changed is closed when open is replaced.
	changed chan struct{}
}

type wanted struct {
	Team

	// id is empty for a team that comes from a team block in the config file.
	id string
	// Only a shared team has owners, viewers and deployers.
	owners    []string
	viewers   []string
	deployers map[string][]string
}

// sameFramework reports whether two teams differ only in who may use them.
func (w wanted) sameFramework(o wanted) bool {
	return w.id == o.id && w.Role == o.Role && w.User == o.User && w.LocalUser == o.LocalUser && w.DNS == o.DNS
}

// openTeam is a team's framework, with its service directory and its Marathon API.
type openTeam struct {
	wanted    wanted
	team      *scheduler.Team
	directory *discovery.Directory
	marathon  http.Handler
}

func (c *Config) newTeams(server *apiserver.Server, shared *documents, login leader.Config, log *slog.Logger) (*teams, error) {
	t := &teams{config: c, documents: shared, server: server, log: log, login: login, secrets: map[string]func() string{}, changed: make(chan struct{})}
	t.doors = &scheduler.Doors{Store: server.Store, Certificates: certificate.ForDoors(func() *job.State {
		state, _ := server.Store.State(certificate.StoreName)
		return state
	})}
	if shared.key != nil {
		t.monitoring = &scheduler.Monitoring{Secret: team.Secret(shared.key, team.Metrics), Team: t.monitoringTeam}
	}
	var err error
	if t.ca, err = c.caOfAPI(); err != nil {
		return nil, err
	}
	for _, block := range c.Teams {
		if block.Principal == "" {
			continue
		}
		secret, err := reread.Secret(log.With("team", block.Name), block.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("team %q: read secret_file: %w", block.Name, err)
		}
		t.secrets[block.Name] = secret.Get
	}
	return t, nil
}

func (t *teams) follow(ctx context.Context) error {
	return t.documents.replica.Watch(ctx, func(document.Key) bool { return true }, func(document.Update) error {
		if err := t.update(); err != nil {
			t.log.Error("cannot apply the shared teams", "error", err)
		}
		return nil
	})
}

// update applies the current shared document of teams. A team keeps its connection to the master unless its role, user
// or dns setting has changed. If update fails, the teams are unchanged.
func (t *teams) update() error {
	shared, err := t.documents.teams.Get()
	if err != nil && t.open != nil {
		return err
	}
	open := map[string]*openTeam{}
	roster := &apiserver.Roster{
		Admins: slices.Concat(t.config.Admins, shared.Admins), Monitors: slices.Concat(t.config.Monitors, shared.Monitors),
	}
	for _, group := range shared.AdminGroups {
		roster.Admins = append(roster.Admins, "group:"+group)
	}
	for _, w := range merge(t.config.Teams, shared, t.log) {
		o, err := t.openTeam(w)
		if err != nil {
			return fmt.Errorf("team %q: %w", w.Name, err)
		}
		open[w.Name] = o
		served := &apiserver.Team{Team: o.team, Members: w.Members, Balancers: w.Balancers, Viewers: w.viewers, Deployers: w.deployers, Directory: o.directory}
		served.Owners = w.owners
		served.Routes.Handle("/v2/", o.marathon)
		served.Routes.Handle("GET /ping", o.marathon)
		roster.Teams = append(roster.Teams, served)
	}
	t.server.SetRoster(roster)
	t.updateDNS(open)
	t.publish(open)
	return nil
}

// merge combines the config file's team blocks with the shared teams. If a block and a shared team have the same name and principal,
// the shared team wins. If the principals differ, the block wins, because a framework loses its tasks when its principal changes.
func merge(blocks []Team, shared team.Document, log *slog.Logger) (all []wanted) {
	for _, block := range blocks {
		all = append(all, wanted{Team: block})
	}
	for _, name := range slices.Sorted(maps.Keys(shared.Teams)) {
		w := wantedOf(name, shared.Teams[name])
		at := slices.IndexFunc(blocks, func(b Team) bool { return b.Name == name || b.Principal == name })
		switch err := team.ValidateName(name); {
		case err != nil:
			log.Warn("shared team ignored", "team", name, "error", err)
		case at < 0:
			all = append(all, w)
		case blocks[at].Name == blocks[at].Principal:
			all[at] = w
		default:
			log.Warn("shared team ignored until its team block is removed, because the block's name and principal differ",
				"team", name, "block", blocks[at].Name, "principal", blocks[at].Principal)
		}
	}
	return all
}

// wantedOf converts a shared team. The team's owners are members, too.
func wantedOf(name string, s team.Team) wanted {
	w := wanted{id: cmp.Or(s.ID, name), owners: s.Owners, viewers: slices.Clone(s.Viewers), deployers: s.Deployers, Team: Team{
		Name: name, Principal: name, Role: s.Role, User: s.User, LocalUser: usualUser(s.Users), DNS: s.DNS,
		Members: slices.Concat(s.Owners, s.Members), Balancers: s.Balancers,
	}}
	for _, group := range s.ViewerGroups {
		w.viewers = append(w.viewers, "group:"+group)
	}
	return w
}

// usualUser picks a shared team's default user, which applies to tasks that specify neither an image nor a user. The scheduler
// doesn't ask the master for this user, because the master's authorizer may not have seen the team's latest change yet.
func usualUser(allowed []string) string {
	if len(allowed) == 0 || slices.Contains(allowed, team.Nobody) {
		return team.Nobody
	}
	return allowed[0]
}

func (t *teams) openTeam(w wanted) (*openTeam, error) {
	if old := t.open[w.Name]; old != nil && old.wanted.sameFramework(w) {
		return old, nil
	}
	login := t.login
	if w.id != "" {
		login = t.documents.signIn(login, w.Principal)
	} else {
		login.Principal, login.CurrentSecret = w.Principal, t.secrets[w.Name]
	}
	masters, err := leader.New(login)
	if err != nil {
		return nil, err
	}
	s := &scheduler.Team{
		ID: w.id, Name: w.Name, Role: w.Role, User: w.User, LocalUser: w.LocalUser, Principal: w.Principal, Masters: masters, CA: t.ca,
		Domain: w.Name + "." + strings.TrimSuffix(t.config.DNSDomain, "."), WebUI: t.config.pagesOf(w.Name), Doors: t.doors, Uploads: t.server.Uploads,
		Store: t.server.Store, Log: t.log.With("team", w.Name), Quota: memsize.Usable() / quotaShare, DefaultNetwork: t.config.DefaultNetwork, PrincipalOf: t.principalOf,
		Monitoring: t.monitoring, Repositories: &t.backups,
	}
	if w.id != "" {
		s.Shared = func() team.Team {
			shared, _ := t.documents.teams.Get() // ignore the error: this team was opened only because the document is readable
			return shared.Teams[w.Name]
		}
	}
	if t.tasks != nil {
		s.Names = scheduler.Names{Servers: t.tasks.Servers, Public: w.DNS}
	}
	return &openTeam{w, s, &discovery.Directory{Store: t.server.Store, Team: w.Name}, marathon.New(s)}, nil
}

func (t *teams) updateDNS(open map[string]*openTeam) {
	var all, public []*discovery.Directory
	for _, o := range open {
		if all = append(all, o.directory); o.wanted.DNS {
			public = append(public, o.directory)
		}
	}
	t.public.Set(public)
	if t.tasks != nil {
		t.tasks.SetTeams(all)
		t.tasks.SetPeers(t.peerHosts())
	}
}

func (t *teams) peerHosts() (hosts []string) {
	peers := t.config.RaftPeers
	if t.config.followsList() {
		peers = t.documents.list().Peers
	}
	for _, peer := range peers {
		if peer != t.config.RaftAdvertise {
			hosts = append(hosts, hostOf(peer))
		}
	}
	return hosts
}

func (t *teams) publish(open map[string]*openTeam) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = open
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *teams) current() (map[string]*openTeam, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open, t.changed
}

func (t *teams) principalOf(name string) (principal string, found bool) {
	open, _ := t.current()
	if open[name] == nil && name == team.Monitoring { // so that monitoring can be installed after the front door
		return name, true
	}
	if open[name] == nil {
		return "", false
	}
	return open[name].wanted.Principal, true
}

func (t *teams) monitoringTeam() *scheduler.Team {
	open, _ := t.current()
	if o := open[team.Monitoring]; o != nil {
		return o.team
	}
	return nil
}

// lead runs the teams' frameworks until ctx ends, starting and stopping them as the teams change. A stopped framework's tasks keep running.
func (t *teams) lead(ctx context.Context, commit store.Commit) {
	var keeping sync.WaitGroup
	defer keeping.Wait()
	keeping.Go(func() { t.keepCertificates(ctx, commit) })
	stops := map[*scheduler.Team]func(){}
	for ctx.Err() == nil {
		open, changed := t.current()
		for running, stop := range stops {
			if o := open[running.Name]; o == nil || o.team != running {
				stop()
				delete(stops, running)
			}
		}
		for _, o := range open {
			if stops[o.team] == nil {
				stops[o.team] = start(ctx, o.team, commit, t.documents.teamsRevision)
			}
		}
		t.tendLeftovers(open, commit)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	for _, stop := range stops {
		stop()
	}
}

// start runs a team's framework. The returned function stops the framework and waits for it to exit.
func start(ctx context.Context, t *scheduler.Team, commit store.Commit, teamsRevision func() string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var leading sync.WaitGroup
	leading.Go(func() { t.Lead(ctx, commit) })
	leading.Go(func() { access.WatchClaims(ctx, t, teamsRevision) })
	return func() {
		cancel()
		leading.Wait()
		t.Masters.Close()
	}
}
