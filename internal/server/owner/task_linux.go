package owner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// markerPattern names the files that tell the job scheduler and the masters, which are other processes, whose tasks to admit. Only root
// can write there. A file has the agent's instance in its name, and holds the agent's PID and start time.
const markerPattern = "/run/mezzo/%s.local"

// AdmitTasks admits the tasks, downloads and plugins of the agent in this process, whichever users they run as. If the agent is killed,
// its tasks stay admitted. Without root, AdmitTasks does nothing, because tasks then run as the agent's user.
func AdmitTasks(instance string) (undo func(), _ error) {
	if os.Geteuid() != 0 {
		return func() {}, nil
	}
	path := fmt.Sprintf(markerPattern, instance)
	start, err := proc.StartTime(os.Getpid())
	if err == nil {
		_ = os.Mkdir(filepath.Dir(path), 0o711) // it usually exists
		err = os.WriteFile(path, fmt.Appendln(nil, os.Getpid(), start), 0o600)
	}
	return func() { _ = os.Remove(path) }, err
}

// isHeldByTask reports whether a socket is open in a process that descends from an agent that has called AdmitTasks, or from the
// mezzo-init of one of that agent's containers. A mezzo-init outlives its parent, so the first rule isn't enough.
func isHeldByTask(inode string) bool {
	markers, _ := filepath.Glob(fmt.Sprintf(markerPattern, "*"))
	children, _ := proc.Tree() // after an error, nothing is found
	return slices.ContainsFunc(markers, func(marker string) (held bool) {
		for _, p := range ancestorsOfTasks(marker) {
			held = held || p.TreeHasOpen(children, "socket:["+inode+"]")
			p.Close()
		}
		return held
	})
}

func ancestorsOfTasks(marker string) []*proc.Process {
	instance := strings.TrimSuffix(filepath.Base(marker), ".local")
	all, _ := proc.FindFunc(func(pid int, args []string) bool {
		if len(args) != 2 || args[0] != "mezzo-init" || !strings.HasPrefix(args[1], instance+"/") {
			return false
		}
		program, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid)) // anybody can run a setuid program under that name
		return err == nil && program.Mode()&os.ModeSetuid == 0
	})
	var pid int
	var start uint64
	text, _ := os.ReadFile(marker)
	if _, err := fmt.Sscan(string(text), &pid, &start); err == nil {
		if agent, _ := proc.Find(pid, start, ""); agent != nil {
			all = append(all, agent)
		}
	}
	return all
}
