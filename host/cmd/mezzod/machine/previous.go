package machine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/configs"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const asideMark = "old-"

// isShipped reports whether a configuration file is unchanged since a package installed it. The files of earlier
// releases count too, because an upgrade doesn't replace them.
func isShipped(d daemon, text []byte) bool {
	released := []string{ // checksums of release 0.1.0's files
		"6968076afc00c5fc3814204703c4deea4a2fc8141d2b2d5b2dabe92202a18bc3",
		"972136ff504c5f4fcfa35aebf75b8785411c067b3a7d65e60ca4c720a9e0a41b",
		"2aee00bc1b8460535d15f15f0f072d3e87fdc6eecf3793da27d1d65561c70bd7",
	}
	current, _ := configs.Files.ReadFile(string(d) + ".hcl") // can't fail: the file is embedded
	return bytes.Equal(text, current) || slices.Contains(released, fmt.Sprintf("%x", sha256.Sum256(text)))
}

// checkUnused returns an error if setting up this machine would overwrite an operator's files or interrupt work. It ignores the
// default configuration files that the OS package installed. It also ignores the data of idle daemons that ran with those files.
func (m *Machine) checkUnused(ctx context.Context, allowed ...string) error {
	var own []string
	for _, d := range allDaemons() {
		text, err := os.ReadFile(m.configFile(d))
		switch {
		case err == nil && isShipped(d, text) && m.installed():
		case exists(m.configFile(d)):
			own = append(own, m.configFile(d))
		case hasData(m.dataDir(d)):
			own = append(own, m.dataDir(d))
		}
	}
	for _, path := range []string{m.keyFile(), m.secretFile(), m.tlsDir()} {
		if hasData(path) && !slices.Contains(allowed, path) {
			own = append(own, path)
		}
	}
	if len(own) > 0 {
		return fmt.Errorf("this machine has a configuration or data of its own, so it may belong to a cluster: %s. Nothing changed. "+
			"To start afresh, end its tasks, stop its daemons, and move those files away", strings.Join(own, ", "))
	}
	return m.checkIdle(ctx)
}

// checkIdle returns an error if the daemons that ran with the package's default configuration have tasks, jobs or volumes.
func (m *Machine) checkIdle(ctx context.Context) error {
	const problem = "this machine has run a cluster of its own, "
	volumes := m.volumes()
	switch {
	case m.hasJobs(ctx):
		return errors.New(problem + "which still has jobs. Nothing changed. Remove them with `mezzo job stop --purge`, or stop mezzo-jobs")
	case m.hasTasks():
		return errors.New(problem + "which still has tasks. Nothing changed. " +
			"To end them, start mezzo-agent if it's stopped, and run `systemctl kill --kill-who=main --signal=USR1 mezzo-agent`")
	case len(volumes) > 0:
		return fmt.Errorf(problem+"which still has volumes: %s. Nothing changed. Delete them, or stop mezzo-agent and move %s away",
			strings.Join(volumes, ", "), m.dataDir(agent))
	}
	return nil
}

// hasJobs reports whether the package's default scheduler is running and has jobs. Even a cron job with no current task counts.
func (m *Machine) hasJobs(ctx context.Context) bool {
	if !m.runsUnit(ctx, scheduler) {
		return false
	}
	loopback := record{Settings: Settings{Address: "127.0.0.1", Port: DefaultPort}}
	api, err := leader.New(leader.Config{Masters: []string{loopback.at(jobsPort)}})
	if err != nil {
		return false
	}
	defer api.Close()
	c := client.Client{Client: api}
	at, _ := c.AgentAt(loopback.at(jobsPort)) // the address is valid
	var jobs []struct{}
	return c.GetJSON(ctx, at, "/v1/jobs", &jobs) == nil && len(jobs) > 0
}

// hasTasks reports whether a task of this machine's agent is running, even if the agent itself has stopped.
func (m *Machine) hasTasks() bool { return hasTasksIn(m.dataDir(agent)) }

// hasTasksIn is like hasTasks, for any agent folder. It searches /proc for a stdout file that a running container holds open.
func hasTasksIn(agentDir string) bool {
	sandboxes, err := filepath.EvalSymlinks(filepath.Join(agentDir, "slaves"))
	if err != nil {
		return false
	}
	files, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	return slices.ContainsFunc(files, func(link string) bool {
		target, _ := os.Readlink(link) // the process may have ended
		return strings.HasPrefix(target, sandboxes+"/") && filepath.Base(target) == "stdout" && sameFile(link, target)
	})
}

// sameFile reports whether a and b are the same file. Comparing paths isn't enough, because a path may be from another mount namespace.
func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// volumes returns the paths of the agent's local and persistent volumes, relative to its folder.
func (m *Machine) volumes() (paths []string) {
	for _, folder := range []string{filepath.Join("plugins", "volume-local", "volumes"), filepath.Join("volumes", "roles")} {
		entries, _ := os.ReadDir(filepath.Join(m.dataDir(agent), folder)) // most machines don't have this folder
		for _, e := range entries {
			path := filepath.Join(folder, e.Name())
			if !strings.HasPrefix(e.Name(), ".") && hasData(filepath.Join(m.dataDir(agent), path)) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func hasData(path string) bool {
	entries, err := dataIn(path)
	return len(entries) > 0 || err != nil && exists(path)
}

// dataIn returns a folder's entries. It skips lost+found, and anything that was set aside.
func dataIn(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		return e.Name() == "lost+found" || strings.HasPrefix(e.Name(), asideMark)
	}), err
}

// setAside moves each nonempty file or folder into a new, private "old-DATE" folder next to it. It returns the new folders.
func setAside(paths ...string) (folders []string, _ error) {
	name := asideMark + time.Now().UTC().Format("20060102-150405.000")
	for _, path := range paths {
		if !hasData(path) {
			continue
		}
		folder := filepath.Join(filepath.Dir(path), name)
		err := moveInto(folder, path)
		if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EXDEV) { // path is a mount point, or links to another disk
			_ = os.Remove(folder) // removes the folder only if it's empty
			folder = filepath.Join(path, name)
			err = moveContent(folder, path)
		}
		if err == nil { // sync, or a power loss could leave the data unmoved but machine.json (possibly on another disk) already deleted
			err = errors.Join(atomicfile.SyncDir(folder), atomicfile.SyncDir(filepath.Dir(folder)))
		}
		if err != nil {
			return folders, fmt.Errorf("set %s aside: %w", path, err)
		}
		if !slices.Contains(folders, folder) {
			folders = append(folders, folder)
		}
	}
	return folders, nil
}

func moveInto(folder, path string) error {
	if target, err := os.Stat(path); err == nil && target.IsDir() && isLink(path) {
		return syscall.EXDEV // the link must stay, so that new data goes to the same disk
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	return os.Rename(path, filepath.Join(folder, filepath.Base(path)))
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

func moveContent(folder, dir string) error {
	entries, err := dataIn(dir)
	for _, e := range entries {
		err = errors.Join(err, moveInto(folder, filepath.Join(dir, e.Name())))
	}
	return err
}

func (m *Machine) dataDirs() []string {
	return []string{m.dataDir(master), m.dataDir(scheduler), m.dataDir(agent), m.tlsDir()}
}
