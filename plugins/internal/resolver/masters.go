//go:build linux

package resolver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// mastersRetry is how long the plugin waits before it tries again to pass a list of masters to the forwarders.
const mastersRetry = 10 * time.Second

// masters has the addresses of the masters' machines. A container's Record names the schedulers of the time of its
// launch. If those ran on masters' machines, the container asks the machines that have a master now.
//
// The plugin writes this struct to a file, which the forwarders read. Other releases read it too, so only add fields.
type masters struct {
	Current []netip.Addr `json:"current"`
	// Former lists the machines that had a master earlier.
	Former []netip.Addr `json:"former"`
}

// mastersFile returns the path of the file with the masters. It's next to Service.Folder, which has only containers.
func mastersFile(folder string) string { return folder + "-masters.json" }

func readMasters(file string) (m masters) {
	if jsonfile.Read(file, &m) != nil { // only clusters that machines have joined with tokens publish their masters
		return masters{}
	}
	return m
}

// schedulersOf returns the schedulers that a container should ask. former has those of its own schedulers whose
// machine has lost its master. Such a machine is usually gone, but a scheduler that was set up by hand may have stayed.
func (m masters) schedulersOf(r *Record) (current, former []netip.AddrPort) {
	var port uint16 // of a scheduler next to a master; all schedulers have the same
	for _, server := range r.Zone.Servers {
		if slices.Contains(m.Former, server.Addr()) {
			former, port = append(former, server), server.Port()
			continue
		}
		current = append(current, server)
		if slices.Contains(m.Current, server.Addr()) {
			port = server.Port()
		}
	}
	for _, machine := range m.Current {
		if server := netip.AddrPortFrom(machine, port); port != 0 && !slices.Contains(current, server) {
			current = append(current, server)
		}
	}
	return current, former
}

// allSchedulers returns the container's schedulers, with those that are most likely to answer first.
func (c *container) allSchedulers() []netip.AddrPort {
	return slices.Concat(readMasters(c.mastersFile).schedulersOf(&c.Record))
}

// trusts reports whether a scheduler may be queried from the machine's network; see Record.Trust.
func (c *container) trusts(server netip.AddrPort) bool {
	if slices.Contains(c.Trusted, server) {
		return true
	}
	joined := c.Joined || len(c.Trusted) > 0
	return joined && server.Port() == taskdns.Port && slices.Contains(readMasters(c.mastersFile).Current, server.Addr())
}

// UpdateDocuments passes the masters' addresses to the forwarders, if they have changed; see document.Reader.
func (s *Service) UpdateDocuments(ctx context.Context, u document.Update) {
	for _, d := range u.Put {
		var listed struct {
			HTTP []string `json:"http"`
		}
		if d.Key == document.MasterAddresses() && json.Unmarshal(d.Data, &listed) == nil && len(listed.HTTP) > 0 {
			s.listed.Store(&listed.HTTP)
			s.follow(context.WithoutCancel(ctx), &listed.HTTP)
		}
	}
}

// follow passes a list of masters to the forwarders. It keeps trying in the background until there is a newer list.
func (s *Service) follow(ctx context.Context, listed *[]string) {
	s.following.Lock()
	defer s.following.Unlock()
	if s.listed.Load() != listed {
		return
	}
	machines, err := lookUpMasters(ctx, *listed)
	if len(machines) > 0 {
		err = errors.Join(err, s.setMasters(ctx, machines))
	}
	if err != nil {
		s.Log.Warn("running tasks may not find all job schedulers; trying again", "error", err)
		time.AfterFunc(mastersRetry, func() { s.follow(ctx, listed) })
	}
}

// lookUpMasters returns the machines of the masters, which are given as host:port. It returns those that it finds even if it fails.
func lookUpMasters(ctx context.Context, addresses []string) (machines []netip.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address)
		found, problem := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		err = errors.Join(err, problem)
		for _, machine := range found {
			machines = append(machines, machine.Unmap())
		}
	}
	return machines, err
}

func (s *Service) setMasters(ctx context.Context, machines []netip.Addr) error {
	records, earlier := s.records(), readMasters(mastersFile(s.Folder))
	known := slices.Concat(earlier.Current, earlier.Former)
	for _, r := range records {
		for _, server := range r.Trusted {
			if !server.Addr().IsLoopback() { // so it was a master's machine at the launch
				known = append(known, server.Addr())
			}
		}
	}
	slices.SortFunc(known, netip.Addr.Compare)
	isCurrent := func(machine netip.Addr) bool { return slices.Contains(machines, machine) }
	now := masters{Current: machines, Former: slices.DeleteFunc(slices.Compact(known), isCurrent)}
	text, _ := json.Marshal(now) // can't fail
	if err := atomicfile.WriteUnsynced(mastersFile(s.Folder), text); err != nil {
		return fmt.Errorf("save the masters' addresses: %w", err)
	}
	for _, r := range records {
		if current, _ := now.schedulersOf(r); !slices.Equal(current, r.Zone.Servers) {
			return s.takeOver(ctx, records)
		}
	}
	return nil
}

// records returns the containers' records, by ID.
func (s *Service) records() map[string]*Record {
	all := map[string]*Record{}
	folders, _ := os.ReadDir(s.Folder) // the folder appears with the first container
	for _, folder := range folders {
		var r Record
		if jsonfile.Read(filepath.Join(s.Folder, folder.Name(), recordName), &r) == nil {
			all[folder.Name()] = &r
		}
	}
	return all
}

// takeOver replaces the forwarders that were started without the masters' file, as those of 0.3.0 were. It starts this
// plugin's forwarder first, so that queries go unanswered only for a moment.
func (s *Service) takeOver(ctx context.Context, records map[string]*Record) error {
	s.Resume()
	ended, err := killAll(ctx, forwarderName, s.Folder)
	if ended > 0 {
		for id := range records {
			_ = s.tell(ctx, id) // on error, the forwarder adopts the container within a second
		}
	}
	return err
}
