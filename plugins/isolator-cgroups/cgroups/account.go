//go:build linux

package cgroups

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
)

// accountPrefix starts the name of a tenant's cgroup. No container's ID does.
const accountPrefix = "principal@"

// accountName returns the name of a tenant's cgroup. Principals can be longer than the names of files, and contain slashes.
func accountName(tenant string) string {
	sum := sha256.Sum256([]byte(tenant))
	return accountPrefix + hex.EncodeToString(sum[:12])
}

func isAccount(name string) bool { return strings.HasPrefix(name, accountPrefix) }

// account is a tenant's cgroup on an agent. It's the parent of the tenant's containers, so the kernel charges it for what they leave
// behind. It's removed with the last container, since none is left to hold a file open.
type account struct {
	group   group // without an ID
	tenant  string
	running map[string]claim // by path; includes containers of earlier releases, which aren't in the cgroup
	weight  int64            // the sum of all claims
	low     int64
	audited bool
}

// claim is what a container has requested.
type claim struct {
	group       group
	memory      int64 // in bytes
	weight, low int64 // its cpu.weight and memory.low, with version 2
}

// accounts are those of all tenants with containers.
type accounts struct {
	mu          sync.Mutex
	byPath      map[string]*account
	byContainer map[string]*account
}

// set replaces a container's claim.
func (a *account) set(c claim) {
	old := a.running[c.group.path()]
	if c.group.account == "" {
		c.weight, c.low = 0, 0
	}
	a.running[c.group.path()], a.weight, a.low = c, a.weight+c.weight-old.weight, a.low+c.low-old.low
}

// admit adds a container to its tenant's account. It returns nil if the container has no tenant.
func (i *Isolator) admit(tenant string, c claim) *account {
	if tenant == "" {
		return nil
	}
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	g := group{root: c.group.root, instance: c.group.instance, account: accountName(tenant)}
	a := i.accounts.byPath[g.nested()]
	if a == nil {
		a = &account{group: g, tenant: tenant, running: map[string]claim{}}
		i.accounts.byPath[g.nested()] = a
	}
	a.set(c)
	i.accounts.byContainer[c.group.path()] = a
	return a
}

// readmit adds a container that was started before the plugin.
func (i *Isolator) readmit(g group, h handle) {
	folder := i.hierarchy.memory(g)
	if a := i.admit(h.Tenant, claim{g, requestIn(folder, h.Memory), count(folder, "cpu.weight"), count(folder, "memory.low")}); a != nil {
		i.accounts.mu.Lock()
		defer i.accounts.mu.Unlock()
		i.startAudit(a)
	}
}

// requestIn returns how much memory the container in a cgroup requests now. The handle knows only the request at its start, and an executor
// may have started with a large task that has ended since.
func requestIn(folder string, atStart int64) int64 {
	for _, name := range []string{"memory.low", "memory.soft_limit_in_bytes"} {
		switch n := bounded(number(folder, name)); {
		case n == nil:
		case *n > minMemory:
			return int64(*n) //nolint:gosec // bounded
		default:
			return min(atStart, minMemory) // smaller requests were rounded up
		}
	}
	if n := bounded(number(folder, "memory.limit_in_bytes")); n != nil { // the kernel has no soft limits; see requestMemory
		return min(atStart, int64(*n)) //nolint:gosec // bounded
	}
	return atStart
}

// requested returns how much memory a container requests now.
func (i *Isolator) requested(m *member) int64 {
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	if a := i.accounts.byContainer[m.group.path()]; a != nil {
		return a.running[m.group.path()].memory
	}
	return requestIn(i.hierarchy.memory(m.group), m.atStart) // another process of this plugin may have prepared it, during a reload
}

// settle notes a container's claim, and passes it on to the tenant's cgroup.
func (i *Isolator) settle(c claim) error {
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	a := i.accounts.byContainer[c.group.path()]
	if a == nil {
		return nil
	}
	if a.set(c); c.group.account == "" {
		return nil
	}
	return i.hierarchy.weigh(a.group, a.weight, a.low)
}

// retire takes a removed container from its tenant's account, and reports whether the tenant has more.
func (i *Isolator) retire(g group) bool {
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	a := i.accounts.byContainer[g.path()]
	if a == nil {
		return false
	}
	a.set(claim{group: g})
	delete(i.accounts.byContainer, g.path())
	if delete(a.running, g.path()); len(a.running) == 0 {
		delete(i.accounts.byPath, a.group.nested())
		return false
	}
	_ = i.hierarchy.weigh(a.group, a.weight, a.low) // the cgroup is missing if all containers are of an earlier release
	i.startAudit(a)
	return true
}

// accountsOf returns the names of the tenants' cgroups next to a container.
func (i *Isolator) accountsOf(g group) []string {
	// A folder that can't be read can't be changed either.
	names, _ := cgroupdir.Children(i.hierarchy.memory(group{root: g.root, instance: g.instance}))
	return slices.DeleteFunc(names, func(name string) bool { return !isAccount(name) })
}

// closeAccounts removes the cgroups of tenants without containers, including those that a crash has left.
func (i *Isolator) closeAccounts(g group) {
	for _, name := range i.accountsOf(g) {
		empty := group{root: g.root, instance: g.instance, account: name}
		i.accounts.mu.Lock()
		open := i.accounts.byPath[empty.nested()] != nil
		i.accounts.mu.Unlock()
		if open {
			continue
		}
		if err := syscall.Rmdir(i.hierarchy.memory(empty)); err != nil && !errors.Is(err, syscall.ENOENT) && !errors.Is(err, syscall.EBUSY) {
			i.log.Warn("can't remove a principal's cgroup", "cgroup", empty.nested(), "error", err)
		}
	}
}

// locate finds the account of a container that comes without a handle.
func (i *Isolator) locate(g group) group {
	i.accounts.mu.Lock()
	a := i.accounts.byContainer[g.path()]
	if a != nil {
		g = a.running[g.path()].group
	}
	i.accounts.mu.Unlock()
	if a != nil {
		return g
	}
	for _, name := range i.accountsOf(g) {
		if found := (group{g.root, g.instance, name, g.id}); !missing(i.hierarchy.memory(found)) {
			return found
		}
	}
	return g
}

// containers returns the IDs of all containers that have cgroups below a parent.
func (i *Isolator) containers(parent string) ([]string, error) {
	names, err := i.hierarchy.list(parent)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, name := range names {
		found := []string{name}
		if isAccount(name) {
			if found, err = i.hierarchy.list(path.Join(parent, name)); err != nil {
				return nil, err
			}
		}
		ids = append(ids, found...)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}
