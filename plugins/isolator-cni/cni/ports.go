//go:build linux

package cni

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Ports says what happens to tasks that use the machine's network and listen on ports that they don't have.
type Ports struct {
	Action   string        `config:"action" default:"kill" enum:"kill,log" doc:"What happens to a task that listens on a TCP port that isn't among its resources."`
	Interval time.Duration `config:"interval" default:"30s" min:"100ms" doc:"How often the tasks' ports are checked."`
	Only     string        `config:"only" default:"1-65535" pattern:"[0-9]+-[0-9]+" doc:"The range of ports to check. Tasks may listen on all others."`
}

// bounds returns the range of ports to check.
func (p *Ports) bounds() (resource.Ranges, error) {
	first, last, _ := strings.Cut(p.Only, "-")
	begin, err := strconv.ParseUint(first, 10, 16)
	end, err2 := strconv.ParseUint(last, 10, 16)
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	if begin > end {
		return nil, fmt.Errorf("%s ends before it begins", p.Only)
	}
	return resource.Ranges{{Begin: begin, End: end}}, nil
}

// tenant is a container that uses the machine's network. It's saved because Watch comes again after a restart.
type tenant struct {
	// PIDs is the container's pid namespace, such as pid:[4026532]. It tells which processes are the container's.
	PIDs string `json:"pids"`
	// Ports are those that the container may listen on.
	Ports resource.Ranges `json:"ports"`
	// Root is the top of the tree that a nested container is in.
	Root string `json:"root,omitempty"`
}

const tenantName = "ports.json"

// Isolate notes how to recognize the container's processes, if their ports are checked.
func (i *Isolator) Isolate(_ context.Context, r isolator.IsolateRequest) error {
	t, err := i.loadTenant(r.Container)
	if errors.Is(err, os.ErrNotExist) || r.PID == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	own, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return err
	}
	if t.PIDs, err = os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", r.PID)); err != nil {
		return sdk.Errorf(sdk.FailedPrecondition, "look at the container's first process: %w", err)
	}
	if t.PIDs == own {
		return nil // it's a launcher's container without a pid namespace
	}
	return i.saveTenant(r.Container, t)
}

// addTenant notes which ports a container may use, if they are checked.
func (i *Isolator) addTenant(s isolator.Spec) error {
	if i.config.Ports == nil {
		return nil
	}
	t := tenant{Ports: portsIn(s.Resources)}
	if id := s.Container.Parent; id != "" {
		parent, _ := i.loadTenant(isolator.Container{Instance: s.Container.Instance, ID: id}) // there is none with a network of its own
		t.Root = cmp.Or(parent.Root, id)
	}
	if err := os.MkdirAll(i.folder(s.Container), 0o700); err != nil {
		return netns.Visible(err)
	}
	return netns.Visible(i.saveTenant(s.Container, t))
}

func (i *Isolator) saveTenant(c isolator.Container, t tenant) error {
	b, err := json.Marshal(t)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(filepath.Join(i.folder(c), tenantName), b); err != nil {
		return err
	}
	i.families.set(c.ID, t)
	return nil
}

// Watch reports a container that listens on a port that it doesn't have.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	if i.config.Ports == nil {
		return sdk.Errorf(sdk.Unimplemented, "the plugin's configuration has no ports block")
	}
	if t, err := i.loadTenant(r.Container); err != nil || t.PIDs == "" { // it has networks of its own, or is older than the configuration
		<-ctx.Done()
		return nil
	}
	ticker := time.NewTicker(i.config.Ports.Interval)
	defer ticker.Stop()
	for said := ""; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		taken, has := i.strayPorts(ctx, r.Container)
		if len(taken) == 0 || said == taken.String() {
			continue
		}
		limitation, err := unassigned(has, taken)
		if err != nil {
			return err
		}
		said = taken.String()
		i.log.Warn("task listens on ports that it doesn't have", "container", r.Container.ID, "ports", said)
		if i.config.Ports.Action == "log" {
			continue
		}
		if err := emit(limitation); err != nil {
			return err
		}
	}
}

// unassigned returns the limitation of a container that listens on ports that it doesn't have.
func unassigned(has, taken resource.Ranges) (isolator.Limitation, error) {
	taken, err := resource.NewRanges(taken...)
	if err != nil {
		return isolator.Limitation{}, err
	}
	ports, err := resource.New(resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: taken})
	text := "The task listens on the ports " + taken.String() + ", which aren't among its resources. "
	if len(has) > 0 {
		text += "It has " + has.String()
	} else {
		text += "It has no ports"
	}
	return isolator.Limitation{Reason: isolator.LimitationOther, Message: text, Resources: ports}, err
}

// listeners finds the TCP ports that processes listen on. One look at the machine serves all containers.
type listeners struct {
	every time.Duration

	mu       sync.Mutex
	at       time.Time           // when the last finished scan began
	ports    map[string]*portSet // by pid namespace
	scanning chan struct{}       // closed when the running scan ends; nil if there is none
}

// of returns the ports of the processes in a pid namespace. Don't change them. It scans again unless the last scan began later than
// the given time. It returns nothing once ctx ends: on some kernels, a task can hold up a scan, and the agent waits for Watch to return
// before it reports the end of any other task.
func (l *listeners) of(ctx context.Context, pids string, since time.Time) *portSet {
	for {
		l.mu.Lock()
		if l.at.After(since) {
			defer l.mu.Unlock()
			return l.ports[pids]
		}
		if l.scanning == nil {
			l.scanning = make(chan struct{})
			go l.scan()
		}
		done := l.scanning
		l.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *listeners) scan() {
	began := time.Now()
	ports := look()
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.scanning)
	l.at, l.ports, l.scanning = began, ports, nil
}

// look lists the ports by pid namespace. Processes that end in the meantime are left out.
func look() map[string]*portSet {
	out := map[string]*portSet{}
	ports := listeningSockets()
	all, err := procfs.AllProcs()
	if err != nil || len(ports) == 0 {
		return out
	}
	own, _ := os.Readlink("/proc/self/ns/pid")
	examined := map[string]int{} // by outermost namespace
	for _, p := range all {
		namespaces := namespacesOf(p.PID, own)
		if len(namespaces) == 0 {
			continue
		}
		container := namespaces[len(namespaces)-1]
		open, n := portsOf(p.PID, max(maxDescriptors-examined[container], fewDescriptors), ports)
		examined[container] += n
		for _, pids := range namespaces {
			if out[pids] == nil && len(open) > 0 {
				out[pids] = new(portSet)
			}
			for _, port := range open {
				out[pids].add(port)
			}
		}
	}
	return out
}

// namespacesOf returns the pid namespaces that a process is in, up to this process's own: a container can make more of them.
func namespacesOf(pid int, own string) []string {
	var out []string
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/pid", pid))
	for err == nil {
		var name string
		if name, err = os.Readlink(fmt.Sprintf("/proc/self/fd/%d", ns.Fd())); err != nil || name == own {
			break
		}
		out = append(out, name)
		parent, failed := unix.IoctlRetInt(int(ns.Fd()), unix.NS_GET_PARENT)
		_ = ns.Close()
		if failed != nil {
			return out
		}
		ns = os.NewFile(uintptr(parent), "pid namespace")
	}
	_ = ns.Close()
	return out
}

// listeningSockets returns the ports of the TCP sockets that listen in the machine's network, by socketKey.
func listeningSockets() map[string]uint64 {
	out := map[string]uint64{}
	// /proc/net describes the first thread, which netns.Do may have moved into a container's network.
	addListeners(out, "/proc/thread-self/net/tcp")
	addListeners(out, "/proc/thread-self/net/tcp6")
	return out
}

// addListeners reads the beginning of a table of sockets, where the kernel puts those that listen. The rest can have millions of lines,
// because connections cost a task little.
func addListeners(ports map[string]uint64, path string) {
	const addressField, stateField, uidField, inodeField, listening = 1, 3, 7, 9, "0A"
	table, err := os.Open(path)
	if err != nil {
		return // a machine can lack IPv6
	}
	defer table.Close()
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= inodeField || fields[stateField] != listening {
			return
		}
		_, hex, _ := strings.Cut(fields[addressField], ":")
		if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
			ports[socketKey(fields[inodeField], fields[uidField])] = port
		}
	}
}
