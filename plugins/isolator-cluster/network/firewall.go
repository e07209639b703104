//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
)

// firewall wraps the filter, and opens it only when the first lease.View describes the cluster network. Until then, the previous
// plugin process's rules stay in place. If the cluster has no network, no View ever arrives, so the machine gets no rules.
type firewall struct {
	mu     sync.RWMutex
	filter *filter.Filter // nil until it's open

	config  filter.Config
	earlier recovered
	report  reporter
}

type reporter interface {
	Report(topic string, err error)
	Warn(topic string, err error)
}

// recovered holds the containers that earlier plugin processes connected.
type recovered struct {
	all []filter.Container
	// ended lists the containers that have ended. Their rules are removed early, because new tasks can get their ports before Cleanup.
	ended []netip.Addr
}

// expect stores the arguments that setView will need to open the filter and report its problems.
func (f *firewall) expect(config filter.Config, earlier recovered, report reporter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.config, f.earlier, f.report = config, earlier, report
}

func (f *firewall) setView(view lease.View) error {
	if open := f.opened(); open != nil {
		return open.SetView(view)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	open, err := filter.Open(f.config, view, f.earlier.all)
	if err != nil {
		return err
	}
	for _, address := range f.earlier.ended {
		err = errors.Join(err, open.Remove(address))
	}
	f.filter, f.earlier = open, recovered{}
	go watchProblems(open, f.report)
	return err
}

func (f *firewall) opened() *filter.Filter {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.filter
}

func (f *firewall) add(c filter.Container) error {
	open := f.opened()
	if open == nil {
		return errors.New("the agent has no lease yet; see `mezzo status`")
	}
	return open.Add(c)
}

func (f *firewall) remove(address netip.Addr) error {
	f.mu.Lock()
	open := f.filter
	if open == nil {
		f.earlier.ended = append(f.earlier.ended, address)
	}
	f.mu.Unlock()
	if open == nil {
		return nil
	}
	return open.Remove(address)
}

// taskCgroups returns the cgroups that a host-network task must join for the filter to recognize it.
func (f *firewall) taskCgroups() ([]string, error) {
	if open := f.opened(); open != nil {
		return open.TaskCgroups()
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.config.TaskCgroups(), nil // the filter isn't open yet, but once it is, it must recognize the tasks that start now
}

const rivalryInterval = 30 * time.Second

// watchProblems keeps reporting the filter's problems. Each gets its own report, because it may end in a command for the operator to copy.
func watchProblems(f *filter.Filter, r reporter) {
	const topics = 3
	for waited := time.Duration(0); ; waited += time.Second {
		problems := f.Problems()
		for n := range topics {
			var err error
			if n < len(problems) {
				err = errors.New(problems[n])
			}
			r.Report(fmt.Sprint("firewall ", n+1), err)
		}
		if waited%rivalryInterval == 0 {
			r.Report("ports", f.Rivalry())
			r.Warn("kernel", f.Limitation())
		}
		time.Sleep(time.Second)
	}
}
