//go:build linux

package leak

import (
	"fmt"
	"strings"

	"github.com/prometheus/procfs"
)

// Process describes a process. PID and Started together identify it uniquely.
type Process struct {
	PID     int
	Parent  int
	Started uint64 // in clock ticks since the machine started
	State   string // R, S, T, Z and so on, as in ps
	Command string // the command line, or the program's name if it's empty
}

// String returns the process id, the state and the command.
func (p Process) String() string { return fmt.Sprintf("%d (%s) %s", p.PID, p.State, p.Command) }

// identity describes the process in a Snapshot. It leaves out whether the process is running or sleeping, because that changes all the time.
func (p Process) identity() string {
	if p.State == "Z" {
		return fmt.Sprintf("zombie %d %s", p.PID, p.Command)
	}
	return fmt.Sprintf("process %d %s", p.PID, p.Command)
}

// Same reports whether the process still exists and isn't a zombie.
func (p Process) Same() bool {
	now, err := Look(p.PID)
	return err == nil && now.Started == p.Started && now.State != "Z"
}

// Look returns the process with this id, or an error if there is none.
func Look(pid int) (Process, error) {
	found, err := procfs.NewProc(pid)
	if err != nil {
		return Process{}, err
	}
	return look(found)
}

func look(found procfs.Proc) (Process, error) {
	stat, err := found.Stat()
	if err != nil {
		return Process{}, err
	}
	p := Process{PID: found.PID, Parent: stat.PPID, Started: stat.Starttime, State: stat.State, Command: stat.Comm}
	if line, err := found.CmdLine(); err == nil && len(line) > 0 {
		p.Command = strings.TrimSpace(strings.Join(line, " "))
	}
	return p, nil
}

// Descendants returns the children of a process, their children, and so on.
func Descendants(of int) ([]Process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	children := map[int][]Process{}
	for _, found := range all {
		if p, err := look(found); err == nil { // otherwise it has just ended
			children[p.Parent] = append(children[p.Parent], p)
		}
	}
	var out []Process
	for next := children[of]; len(next) > 0; next = next[1:] {
		out = append(out, next[0])
		next = append(next, children[next[0].PID]...)
	}
	return out, nil
}
