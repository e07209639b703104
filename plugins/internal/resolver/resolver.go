//go:build linux

// Package resolver lets tasks resolve job names. A container with an isolator.Resolver gets its own /etc/resolv.conf,
// which lists one server at a loopback address in the container's network. That server forwards queries for the
// scheduler's domain to the job scheduler, and all other queries to the container's usual servers.
//
// The usual servers can't be listed as a fallback, because musl asks all servers at once and believes the first NXDOMAIN. So the server
// runs in a separate process, the forwarder, which outlives the plugin and the agent. Each plugin process starts its own forwarder,
// which also takes over the containers of dead forwarders. A forwarder exits once its plugin and its last container have ended.
//
// Each container has a folder with its files and a record. The forwarder that serves the container holds a lock on the folder.
//
// Running containers follow the masters as those come and go; see masters.
//
// If a container has its own network, the forwarder also redirects the addresses of ended instances to their successors; see addressBook.
//
// The package imports only the SDK, netns, flow, a few packages in internal, miekg/dns, netlink, nftables, procfs and golang.org/x.
package resolver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	resolvConf, nsswitchConf = "/etc/resolv.conf", "/etc/nsswitch.conf"
	recordName               = "record.json"
)

// Record is what a forwarder needs to know about a container. Other releases read it, so only add fields.
type Record struct {
	// Pid and Start identify the container's first process, and Network is the path of its network namespace.
	Pid     int    `json:"pid"`
	Start   uint64 `json:"start"`
	Network string `json:"network"`
	// UID is the task's user on the machine. Firewalls see it as the sender of the queries.
	UID       uint32 `json:"uid"`
	Principal string `json:"principal"`
	Zone      Zone   `json:"ticket"`
	// Task is the task's ID. The records of 0.1.0 have none.
	Task string `json:"task,omitempty"`
	// JobsFirst makes a name resolve to a job, even if another host has the same name. It's set for containers on the cluster network.
	JobsFirst bool `json:"jobs_first,omitempty"`
	// Trusted lists the zone's servers that are queried from the machine's network.
	Trusted []netip.AddrPort `json:"trusted"`
	// Joined is set if an isolator has given the container its network. Masters that join later are then trusted, too.
	Joined bool `json:"joined,omitempty"`
	// Usual is the path of the resolv.conf that the container would have had.
	Usual string `json:"usual"`
	// MachineServers is set if the file at Usual just mirrors the machine's resolv.conf.
	MachineServers bool `json:"machine_servers,omitempty"`
	// MachineFiles is set if the container has no image.
	MachineFiles bool `json:"machine_files"`
	// Address is where the container sends its queries. If it isn't set, the first forwarder that serves the container chooses it.
	Address netip.Addr `json:"address"`

	request isolator.Resolver // not saved, so it's set only in the plugin's process
}

// Zone says where and how a container asks for the names of jobs. The fields match isolator.Resolver's.
type Zone struct {
	Domain  string
	Key     string
	Servers []netip.AddrPort
}

func (r *Record) save(folder string) error {
	text, _ := json.Marshal(r) // can't fail
	return atomicfile.WriteUnsynced(filepath.Join(folder, recordName), text)
}

// Service is the plugin's interface to its forwarder. Set its fields before the first call. It's then safe for concurrent use.
type Service struct {
	// Folder has a folder for each container.
	Folder string
	Log    *slog.Logger

	mu sync.Mutex
	// forwarder is the socket to this plugin's forwarder process, or nil.
	forwarder *os.File
	listening sync.Once

	// listed has the latest list of masters. following is held while a list is passed to the forwarders.
	listed    atomic.Pointer[[]string]
	following sync.Mutex
}

// Prepare adds mounts for the container's DNS files to the request. Until Serve succeeds, the container uses its usual DNS
// servers. The Record is nil if the container needs no resolver, or if it can't have mounts because Linux is older than 5.12.
func (s *Service) Prepare(r *isolator.LaunchRequest) (*Record, error) {
	request := r.Resolver
	if request == nil && lacksServers(r) {
		request = &isolator.Resolver{} // with no schedulers, the resolver only forwards to the usual servers
	}
	if request == nil || errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS) {
		return nil, nil //nolint:nilnil // a nil Record means that the container gets no resolver
	}
	record := &Record{UID: r.Confinement.UID, Principal: r.Spec.Principal, Task: r.Spec.Task, MachineFiles: len(r.Plan.RootFS) == 0}
	record.request, record.Zone = *request, Zone{Domain: request.Domain, Key: request.Key}
	record.JobsFirst, record.Usual = onCluster(r), usualFile(r)
	for _, text := range request.Servers {
		server, err := netip.ParseAddrPort(text)
		if err != nil {
			return nil, fmt.Errorf("read the address of a scheduler: %w", err)
		}
		record.Zone.Servers = append(record.Zone.Servers, server)
	}
	if users := r.Confinement.Users; users != nil {
		record.UID += users.FirstID
	}
	usual, err := os.ReadFile(record.Usual)
	if err != nil {
		return nil, nil //nolint:nilerr,nilnil // without a resolv.conf to replace, the container gets no resolver
	}
	record.MachineServers = netns.HasMachineServers(usual)
	r.Plan.Mounts = slices.DeleteFunc(slices.Clone(r.Plan.Mounts), isResolvConf)
	if record.MachineFiles {
		hideNscd(r)
		if text, _ := os.ReadFile(nsswitchConf); askingSystemd.Match(text) {
			err = s.mount(r, nsswitchConf, askingSystemd.ReplaceAll(text, []byte("${1}dns")))
		}
	}
	return record, errors.Join(err, s.mount(r, resolvConf, usual))
}

// askingSystemd matches the entry of nsswitch.conf that makes glibc ask systemd-resolved without reading resolv.conf.
var askingSystemd = regexp.MustCompile(`(?m)^(hosts:[^#\n]*)\bresolve\b([ \t]*\[[^]\n]*\])?`)

// nscdFolder holds nscd's socket. glibc asks nscd first, which bypasses this resolver, so job names wouldn't resolve.
const nscdFolder, nscdConf = "/var/run/nscd", "/etc/nscd.conf"

var nscdWithoutHosts = regexp.MustCompile(`(?m)^\s*enable-cache\s+hosts\s+no\b`)

// hideNscd hides nscd's socket from the container, so glibc bypasses nscd, even for users and groups. It hides the
// whole folder, because nscd creates a new socket each time it starts.
func hideNscd(r *isolator.LaunchRequest) {
	folder, err := filepath.EvalSymlinks(nscdFolder)
	if text, _ := os.ReadFile(nscdConf); err == nil && !nscdWithoutHosts.Match(text) {
		r.Confinement.Hidden = append(slices.Clip(r.Confinement.Hidden), folder)
	}
}

// mount adds a bind mount of a file to a container. It writes the file, unless an earlier launch attempt already did.
func (s *Service) mount(r *isolator.LaunchRequest, path string, content []byte) error {
	folder := filepath.Join(s.Folder, r.Spec.Container.ID)
	file := filepath.Join(folder, filepath.Base(path))
	r.Plan.Mounts = append(r.Plan.Mounts, isolator.Mount{Destination: path, Type: "bind", Source: file, Options: []string{"ro", "nosuid", "nodev", "noexec"}})
	if info, err := os.Stat(file); err == nil && info.Mode().Perm() == 0o644 {
		return nil
	}
	if err := errors.Join(os.MkdirAll(folder, 0o700), os.WriteFile(file, content, 0o600)); err != nil {
		return err
	}
	return os.Chmod(file, 0o644) //nolint:gosec // every user reads it
}

// Trust records which schedulers may be queried from the machine's network, since the container may have no route to them. A tenant
// can name any server as a scheduler, so Trust accepts only servers that use the default port and run on this machine or a master.
func (r *Record) Trust(ctx context.Context) {
	r.Joined = true
	machines, _ := lookUpMasters(ctx, r.request.Masters) // a master that can't be found isn't trusted
	for _, server := range r.Zone.Servers {
		if server.Port() == taskdns.Port && (server.Addr().IsLoopback() || slices.Contains(machines, server.Addr())) {
			r.Trusted = append(r.Trusted, server)
		}
	}
}

// Serve hands a container to the forwarder, and waits until it's served. On failure, it logs why, and the usual servers stay in use.
func (s *Service) Serve(ctx context.Context, id string, r *Record) {
	if r.request.OwnNetworkOnly && isMachines(r.Network) {
		return
	}
	folder := filepath.Join(s.Folder, id)
	var earlier Record // from an earlier launch attempt
	if text, err := os.ReadFile(filepath.Join(folder, recordName)); err == nil && json.Unmarshal(text, &earlier) == nil {
		r.Address = earlier.Address
	} else if r.Joined { // such a network has few listeners, so a random address is almost always free
		r.Address = randomAddress()
	}
	err := r.save(folder)
	if err == nil {
		if err = s.tell(ctx, id); errors.Is(err, errLost) {
			err = s.tell(ctx, id)
		}
	}
	if err != nil {
		s.Log.Warn("a task can't resolve the names of jobs", "container", id, "error", err)
	}
}

func isMachines(network string) bool {
	ours, err := os.Stat("/proc/self/ns/net")
	return err == nil && isFile(network, ours)
}

var errLost = errors.New("lost the connection to " + forwarderName)

// tell asks the forwarder to serve a container, and waits for the result.
func (s *Service) tell(ctx context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := errors.Join(ctx.Err(), s.start()); err != nil {
		return err
	}
	conn, problem := s.forwarder, ""
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := errors.Join(json.NewEncoder(conn).Encode(id), json.NewDecoder(conn).Decode(&problem))
	if !stop() || err != nil {
		_ = conn.Close() // the forwarder keeps serving its current containers
		s.forwarder = nil
		return errLost
	}
	if problem != "" {
		return errors.New(problem)
	}
	return nil
}

// start starts a forwarder if there is none. The caller holds the lock.
func (s *Service) start() error {
	if s.forwarder != nil {
		return nil
	}
	s.listening.Do(s.logProblems)
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return err
	}
	defer theirs.Close() //nolint:errcheck // nothing is written through it
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{forwarderName, s.Folder, mastersFile(s.Folder)}, Env: []string{}, Dir: "/",
		Stdin: theirs, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", forwarderName, err), ours.Close())
	}
	s.forwarder = ours
	go func() {
		if err := cmd.Wait(); err != nil {
			s.Log.Warn(forwarderName+" has ended; starting another", "error", err)
		}
		time.Sleep(100 * time.Millisecond) // avoid a busy loop if the forwarder keeps failing
		s.mu.Lock()
		if _ = ours.Close(); s.forwarder == ours {
			s.forwarder = nil
		}
		s.mu.Unlock()
		s.Resume()
	}()
	return nil
}

// Resume starts a forwarder if there are containers, because their forwarder may have died.
func (s *Service) Resume() {
	if all, _ := os.ReadDir(s.Folder); len(all) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.start(); err != nil {
		s.Log.Warn("tasks may be unable to resolve names", "error", err)
		time.AfterFunc(time.Second, s.Resume)
	}
}

// Remove deletes a container's files. The forwarder notices by itself that the container has ended.
func (s *Service) Remove(id string) error { return os.RemoveAll(filepath.Join(s.Folder, id)) }

// onCluster reports whether a container is on Mezzo's cluster network. It checks the path, because a CNI network can have the same name.
func onCluster(r *isolator.LaunchRequest) bool {
	return slices.ContainsFunc(r.Plan.Namespaces, func(n isolator.Namespace) bool { return n.Path == netns.ClusterPath(r.Spec.Container) })
}
