package restic

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

const (
	hostnamePrefix = "mezzo-backup-"
	// lockLife is how long restic respects a lock that isn't renewed.
	lockLife = 30 * time.Minute
)

// Lock is a lock in a repository. It's empty if the task couldn't read it.
type Lock struct {
	Hostname string    `json:"hostname"`
	PID      int       `json:"pid"`
	Renewed  time.Time `json:"time"`
}

// readLock returns the lock that a line of a task's stdout waits for, or nil.
func readLock(line string) *Lock {
	text, found := strings.CutPrefix(line, "waiting for a lock")
	if !found {
		return nil
	}
	var lock Lock
	if json.Unmarshal([]byte(text), &lock) != nil {
		return &Lock{}
	}
	return &lock
}

// hostname returns a name that only tasks have which never run at the same time. restic takes a lock with its own host name for
// a dead one, so the next backup on any machine removes the lock of one that was killed.
//
// A task that may still run on a silent machine keeps its lock, because that machine wasn't silent when the task got its name.
func (t Task) hostname() string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %v", t.Team, t.Run.Series.Secret, t.Silent))
	return fmt.Sprintf("%s%x", hostnamePrefix, hash[:12])
}

// DescribeWait says whose lock a backup waits for, and until when.
func (t Task) DescribeWait(lock Lock) string {
	if lock.Renewed.IsZero() {
		return "waiting for a lock in the repository"
	}
	holder := fmt.Sprintf("restic's process %d on %.100s", lock.PID, lock.Hostname)
	if strings.HasPrefix(lock.Hostname, hostnamePrefix) {
		holder = fmt.Sprintf("another backup (%.100s)", lock.Hostname)
		if len(t.Silent) > 0 {
			holder += fmt.Sprintf(", perhaps on %.100s, which can't be reached", t.silentHosts())
		}
	}
	until := lock.Renewed.Add(lockLife).UTC().Format("2006-01-02 15:04 MST")
	return fmt.Sprintf("waiting for the lock of %s; it expires at %s unless it's renewed", holder, until)
}

func (t Task) silentHosts() string {
	var hosts []string
	for _, machine := range t.Silent {
		hosts = append(hosts, machine.Host)
	}
	return strings.Join(hosts, " or ")
}
