package marathon

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// mesosName matches Mesos-DNS and DC/OS host names. The second group detects false positives, such as org.apache.mesos.Log.
var mesosName = regexp.MustCompile(`(?i)((?:[\w-]+\.)+(?:mesos|thisdcos\.directory))(\.?[\w-])?`)

// warnOfNames warns about host names that Mezzo doesn't resolve. resolves is true if the app's tasks can look up job names in DNS.
func (d *definition) warnOfNames(t *job.Task, resolves bool) {
	d.warnOfVIPs()
	seen := map[string]bool{}
	check := func(field, text string) {
		for _, match := range mesosName.FindAllStringSubmatch(text, -1) {
			name := strings.ToLower(match[1])
			if problem := nameProblem(name, resolves); problem != "" && match[2] == "" && !seen[name] {
				seen[name] = true
				d.warn(field, "%.70s %s", name, problem)
			}
		}
	}
	eachText(t, "", check)
	for n := range t.Containers {
		eachText(&t.Containers[n].Task, fmt.Sprintf("containers/%d/", n), check)
	}
}

// eachText calls f with each string in a task that may contain a host name.
func eachText(t *job.Task, prefix string, f func(field, text string)) {
	f(prefix+"cmd", t.Command)
	f(prefix+"args", strings.Join(t.Args, " "))
	for _, name := range slices.Sorted(maps.Keys(t.Env)) {
		if !strings.HasPrefix(name, "MARATHON_") {
			f(prefix+"env/"+name, t.Env[name])
		}
	}
	for _, c := range t.Health {
		f(prefix+"healthChecks", c.Command)
	}
}

// nameProblem explains why a Mesos-DNS or DC/OS name won't resolve. It returns "" if there's nothing to warn about.
func nameProblem(name string, resolves bool) string {
	switch {
	case name == "org.apache.mesos":
		return ""
	case strings.HasSuffix(name, ".l4lb.thisdcos.directory"):
		return "is a virtual IP, which doesn't resolve; use the app's name and the port that it listens on"
	case !strings.HasSuffix(name, ".marathon.mesos") || strings.HasPrefix(name, "_"):
		return "doesn't resolve; of these names, only APP.marathon.mesos does"
	case !resolves:
		return "doesn't resolve for this app; it needs the scheduler's task_dns_listen, and a container network or a team with dns = true"
	}
	return ""
}

// warnOfVIPs warns of the labels that ask DC/OS for a virtual IP.
func (d *definition) warnOfVIPs() {
	check := func(field string, labels map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(labels)) {
			if strings.HasPrefix(strings.ToUpper(key), "VIP") {
				d.warn(field+"/labels/"+key, "there are no virtual IPs; clients must use the app's name, %.70s, and the port that it listens on", job.DNSName(d.ID[1:]))
			}
		}
	}
	for n, p := range d.PortDefinitions {
		check(fmt.Sprint("portDefinitions/", n), p.Labels)
	}
	for n, p := range d.Container.PortMappings {
		check(fmt.Sprint("container/portMappings/", n), p.Labels)
	}
	if d.pod == nil {
		return
	}
	for n := range d.pod.Containers {
		for m, e := range d.pod.Containers[n].Endpoints {
			check(fmt.Sprintf("containers/%d/endpoints/%d", n, m), e.Labels)
		}
	}
}
