package machine

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// formerAgent describes an old agent folder that was set aside when the machine left a cluster.
type formerAgent struct {
	dir  string
	date string
	// cas holds the agent's CA certificates. They identify its cluster, because release 0.2.0 stored no other identifier.
	cas []*x509.Certificate
}

// formerAgents returns the agent's folders that have been set aside, the newest first.
func (m *Machine) formerAgents() (all []formerAgent) {
	// setAside can't move a mount point, so in that case the old data is inside the agent's folder instead of next to it.
	for parent, below := range map[string]string{m.data: string(agent), m.dataDir(agent): ""} {
		entries, _ := os.ReadDir(parent) // both folders were just written to, so they're readable
		for _, e := range entries {
			date, aside := strings.CutPrefix(e.Name(), asideMark)
			if dir := filepath.Join(parent, e.Name(), below); aside && exists(dir) {
				cas, _ := tlsconfig.ReadCAs(bootstrap.AgentCAFile(dir)) // without CAs, the folder counts as another cluster's
				all = append(all, formerAgent{dir: dir, date: date, cas: cas})
			}
		}
	}
	slices.SortFunc(all, func(a, b formerAgent) int { return cmp.Compare(b.date, a.date) })
	// An interrupted setAside can leave the CA in one folder and the plugins in a newer one. The newer folder then inherits the CA.
	for n := len(all) - 2; n >= 0; n-- {
		if earlier := all[n+1]; all[n].cas == nil && !exists(filepath.Join(earlier.dir, "plugins")) {
			all[n].cas = earlier.cas
		}
	}
	return all
}

// wasInCluster reports whether a former agent belonged to the machine's cluster, which may have had another CA then.
func (m *Machine) wasInCluster(f formerAgent, r *record) bool {
	present, _ := tlsconfig.ReadCAs(m.caFile(r)) // without the file, only the fingerprint counts
	at := slices.IndexFunc(present, func(ca *x509.Certificate) bool { return clusterca.Matches(ca, r.Fingerprint) })
	return slices.ContainsFunc(f.cas, func(ca *x509.Certificate) bool {
		return clusterca.Matches(ca, r.Fingerprint) || at >= 0 && clusterca.Lineage(ca) == clusterca.Lineage(present[at])
	})
}

// returnVolumes restores the local volumes that the agent used to have in this cluster. It skips volumes from other
// clusters, because a team in this cluster might have the same name as their owner, and would get the data. Volumes are
// renamed, not copied, because their IDs are stored in extended attributes.
func (m *Machine) returnVolumes(r *record) error {
	for _, former := range m.formerAgents() {
		folder := volumeFolder(former.dir)
		names := strings.Join(volumeNames(folder), ", ")
		switch {
		case names == "":
		case !m.wasInCluster(former, r):
			m.say("These local volumes are from another cluster, so no task here gets them: %s. They stay in %s.", names, folder)
		case hasTasksIn(former.dir):
			return fmt.Errorf("tasks from before this machine left are still running, and may write to its local volumes (%s). "+
				"Restart the machine, and run this command again", names)
		default:
			if err := m.takeVolumes(former); err != nil {
				return fmt.Errorf("bring back the local volumes in %s: %w. Move them to %s with `mv`, and run this command again",
					folder, err, volumeFolder(m.dataDir(agent)))
			}
			m.say("This machine has its local volumes again: %s.", names)
		}
	}
	return nil
}

// takeVolumes moves a former agent's volumes to the current agent.
func (m *Machine) takeVolumes(former formerAgent) error {
	plugin := volumePlugin(m.dataDir(agent))
	if exists(plugin) {
		return m.mergeVolumes(former)
	}
	if err := os.MkdirAll(filepath.Dir(plugin), 0o711); err != nil { //nolint:gosec // plugins run as other users
		return err
	}
	// Move the plugin's whole folder, because that works even if the volumes are on another disk behind a symlink or a mount.
	if err := renameDurably(volumePlugin(former.dir), plugin); err != nil {
		return err
	}
	return atomicfile.SyncDir(m.dataDir(agent))
}

// mergeVolumes adds a former agent's volumes to the current agent's. If names collide, the newer volume wins, because jobs used it last.
func (m *Machine) mergeVolumes(former formerAgent) error {
	from, to := volumeFolder(former.dir), volumeFolder(m.dataDir(agent))
	if sameFile(from, to) { // both paths lead to the same folder
		return nil
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, file := range volumeFiles(from) {
		name := file
		if exists(filepath.Join(to, name)) {
			name = fmt.Sprintf("%.200s.retired-%s", file, former.date)
			m.say("This machine has two copies of the volume %s. Tasks get the newer one, and the older one becomes %s.", file, name)
		}
		if err := renameDurably(filepath.Join(from, file), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

// renameDurably renames a file and syncs both folders. It fails if the destination exists.
func renameDurably(from, to string) error {
	if exists(to) {
		return fmt.Errorf("%s is in the way", to)
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}
