package discovery

import (
	"fmt"
	"net/netip"
	"regexp"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// startWait is how long a query waits for an instance's address. Resolvers give up after 5 s, and musl asks again after 2.5 s.
	startWait = 2 * time.Second
	// maxWaiting limits the queries that wait for a team's instances. Each takes about 10 KB, and anybody can send them.
	maxWaiting = 2048
)

// likeInstance matches the DNS names of individual instances.
var likeInstance = regexp.MustCompile(`^[a-z2-7]{8}-[0-9]+\.`)

var errNoAddress = fmt.Errorf("%w: the instance has no address yet", job.ErrUnavailable)

// instance resolves an instance's own DNS name. It waits for the instance's address, because peers that start together
// may look each other up too early. It also waits if the instance is unknown, because a follower's store can lag.
func (d *Directory) instance(dnsName string, from asker, wait time.Duration) ([]Endpoint, error) {
	if d.waiting.Add(1) > maxWaiting {
		wait = 0
	}
	defer d.waiting.Add(-1)
	for timeout := time.After(wait); ; {
		state, changed := d.Store.State(d.Team)
		i, j := state.InstanceInDNS(dnsName)
		err := errNoAddress
		switch {
		case i == nil && (j == nil || !likeInstance.MatchString(dnsName)):
			return nil, job.ErrNotFound
		case i == nil:
			err = job.ErrNotFound
		case !from.reaches(j.TaskOf(i)):
			return nil, job.ErrNotFound
		case len(j.TaskOf(i).Networks) == 0:
			return []Endpoint{{Address: i.Address, Ports: i.Ports}}, nil
		case isAddress(i.IP):
			e := containerOf(j.TaskOf(i), i)
			if from.view == Outside || e.behind != "" {
				e.Ports = nil // omit SRV records, because the client may be unable to reach the container's ports
			}
			return []Endpoint{e}, nil
		}
		select {
		case <-changed:
		case <-timeout:
			return nil, err
		}
	}
}

func isAddress(reported string) bool {
	_, err := netip.ParseAddr(reported)
	return err == nil
}
