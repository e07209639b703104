package frontdoor

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

var (
	//go:embed run.sh
	script string
	//go:embed haproxy.cfg
	configurationSource string
	//go:embed tcp.cfg
	tcpSource string

	configuration    = template.Must(template.New("").Parse(configurationSource))
	tcpConfiguration = template.Must(template.New("").Parse(tcpSource))
)

// Table is what the front doors should serve at one moment. It's never modified.
type Table struct {
	// Tag is a hash that changes whenever the front doors' files change.
	Tag []byte

	states     map[string]*job.State
	routes     []Route
	exceptions exceptions
	certified  map[string]bool
	// crowded is the set of wildcards that have too many exceptions. Their certificates aren't served.
	crowded map[string]bool
	// parts holds the files that HAProxy's configuration is packed into, by path. omitted has the jobs that didn't fit.
	parts   map[string]string
	omitted map[jobID]bool
	// monitors lists the addresses that may read the front doors' metrics, separated by spaces.
	monitors string
}

type jobID struct{ team, name string }

// New builds the table for all teams. The states are keyed by team name. The certificates function can be nil.
func New(states map[string]*job.State, certificates Certificates) *Table {
	t := &Table{states: states, routes: Routes(states), certified: map[string]bool{}, parts: map[string]string{}, omitted: map[jobID]bool{}}
	t.exceptions, t.crowded = exceptionsOf(t.routes), map[string]bool{}
	var secure TLS
	if certificates != nil {
		secure = certificates(t.routes)
	}
	entries := append(t.jobEntries(secure.Thumbprint), t.certificateEntries(secure.Certificates)...)
	parts, left := pack(entries)
	for _, e := range left {
		t.omitted[e.job] = true
		for _, host := range e.certifies {
			delete(t.certified, host)
		}
	}
	hash := sha256.New()
	for n, part := range parts {
		t.parts[job.DoorPart(n)] = part
		fmt.Fprintln(hash, len(part), part)
	}
	t.monitors = monitorsIn(states[team.Monitoring])
	fmt.Fprintln(hash, t.monitors)
	t.Tag = hash.Sum(nil)
	return t
}

// monitorsIn returns the addresses of Prometheus in the monitoring team's state, which can be nil.
func monitorsIn(state *job.State) string {
	if state == nil || state.Job(job.MonitoringJob) == nil {
		return ""
	}
	var addresses []string
	for _, t := range targetsOf(state, job.MonitoringJob) {
		addresses = append(addresses, t.address.String())
	}
	return strings.Join(addresses, " ")
}

// File returns the content of a file that job.FrontDoor.Files lists. It contains private keys.
func (t *Table) File(door *job.FrontDoor, path string) string {
	switch path {
	case job.DoorScript:
		return script
	case job.DoorConfiguration:
		return fill(configuration, map[string]any{
			"ListenHTTP": job.DoorHTTP, "ListenHTTPS": job.DoorHTTPS, "PortOfHTTPS": portSuffix(door.PublicHTTPSPort(), 443),
			"ListenMetrics": job.DoorMetrics, "Monitors": t.monitors,
		})
	case job.DoorTCPConfiguration:
		outerPorts := map[int]int{}
		for n, port := range door.RoutePorts() {
			outerPorts[job.DoorTCP+n] = port
		}
		return fill(tcpConfiguration, outerPorts)
	}
	return t.parts[path]
}

func fill(t *template.Template, settings any) string {
	var text strings.Builder
	_ = t.Execute(&text, settings) // can't fail: the templates only print the settings
	return text.String()
}

func portSuffix(port, usual int) string {
	if port == usual {
		return ""
	}
	return ":" + strconv.Itoa(port)
}

func (t *Table) jobEntries(thumbprint string) (entries []*entry) {
	byJob := map[jobID][]job.Route{}
	for _, r := range t.routes {
		id := jobID{r.Team, r.Job}
		byJob[id] = append(byJob[id], r.Route)
	}
	for id, routes := range byJob {
		e := &entry{team: id.team, key: BackendPrefix(id.team, id.name), job: id}
		e.addRoutes(t.states[id.team], routes)
		e.addExceptions(routes, t.exceptions)
		e.addChallenges(routes, thumbprint)
		entries = append(entries, e)
	}
	return entries
}

// certificateEntries returns an entry for each certificate in use. The entry's size counts against the first team that uses it.
func (t *Table) certificateEntries(certificates map[string][]byte) []*entry {
	byFile, files := map[string]*entry{}, map[*byte]string{} // files is keyed by pointer, so a shared certificate is hashed once
	for _, r := range t.routes {
		pem := certificates[r.Host]
		if len(pem) == 0 || t.certified[r.Host] {
			continue
		}
		filter, fits := t.exceptions.filter(r.Host, certificates)
		if !fits {
			t.crowded[r.Host] = true
			continue
		}
		if files[&pem[0]] == "" {
			files[&pem[0]] = fmt.Sprintf("certificate-%.16x.pem", sha256.Sum256(pem))
		}
		file := files[&pem[0]]
		if byFile[file] == nil {
			byFile[file] = &entry{team: r.Team, key: file}
			byFile[file].add(file, string(pem))
		}
		// The filter makes HAProxy use the certificate only for this host, even if the certificate covers other names.
		e := byFile[file]
		e.add("certificates.list", file+" "+filter)
		e.certifies = append(e.certifies, r.Host)
		t.certified[r.Host] = true
	}
	return slices.Collect(maps.Values(byFile))
}
