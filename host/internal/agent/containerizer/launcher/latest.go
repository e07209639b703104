package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// latestLink returns the path of the runs/latest link next to a sandbox. It also returns a temporary name for the link,
// which is unique to this sandbox. As in Mesos, the link points to an executor's newest sandbox, for use by log
// shippers. The agent never follows the link, and only the agent can write to the link's folder.
func latestLink(sandbox string) (link, draft string, ok bool) {
	runs := filepath.Dir(sandbox)
	return filepath.Join(runs, "latest"), filepath.Join(runs, "."+filepath.Base(sandbox)), filepath.Base(runs) == "runs" && !onWindows
}

// linkLatest points runs/latest at a sandbox. The link is relative, so it also works where the work directory is
// mounted at another path.
func linkLatest(sandbox string) error {
	link, draft, ok := latestLink(sandbox)
	if !ok {
		return nil
	}
	if err := os.Symlink(filepath.Base(sandbox), draft); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Rename(draft, link)
}

// UnlinkLatest removes runs/latest if it leads to a sandbox that is about to be removed.
func UnlinkLatest(sandbox string) error {
	link, draft, ok := latestLink(sandbox)
	if !ok {
		return nil
	}
	own := filepath.Base(sandbox)
	// A new run can replace the link at any moment. So move the link aside before deleting it, and put it back if it
	// turns out to point to the new run.
	if to, _ := os.Readlink(link); to == own {
		if err := os.Rename(link, draft); errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil { // renaming can fail on a full disk, so delete the link directly
			return os.Remove(link)
		}
	}
	to, err := os.Readlink(draft)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && to != own {
		_ = os.Symlink(to, link) // put the link back, unless an even newer run has created its own
	}
	return os.Remove(draft)
}
