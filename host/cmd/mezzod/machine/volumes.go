package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsimple"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// listingTime is the timeout for listing volumes, so that a dead agent doesn't delay its own removal.
const listingTime = 5 * time.Second

func volumePlugin(agentDir string) string { return filepath.Join(agentDir, "plugins", "volume-local") }

// volumeFolder returns the folder in which volume-local keeps the volumes by default.
func volumeFolder(agentDir string) string { return filepath.Join(volumePlugin(agentDir), "volumes") }

// volumeFiles returns the names of the volumes' files and folders. It skips volumes that the plugin hasn't finished creating.
func volumeFiles(folder string) (files []string) {
	entries, _ := os.ReadDir(folder) // most machines don't have this folder
	for _, e := range entries {
		if e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), "@") {
			files = append(files, e.Name())
		}
	}
	return files
}

// volumeNames returns the names by which tasks know the volumes in a folder.
func volumeNames(folder string) (names []string) {
	for _, file := range volumeFiles(folder) {
		name, _ := url.PathUnescape(file) // on error, name is empty
		names = append(names, cmp.Or(name, file))
	}
	return names
}

// configuredVolumeFolder returns the folder with this machine's local volumes, which its operator may have put on another disk.
func (m *Machine) configuredVolumeFolder() string {
	var file struct {
		Plugins []struct {
			Kind   string `hcl:"kind,label"`
			Name   string `hcl:"name,label"`
			Config *struct {
				Path string   `hcl:"path,optional"`
				Rest hcl.Body `hcl:",remain"`
			} `hcl:"config,block"`
			Rest hcl.Body `hcl:",remain"`
		} `hcl:"plugin,block"`
		Rest hcl.Body `hcl:",remain"`
	}
	text, _ := textfile.Read(m.configFile(agent))
	_ = hclsimple.Decode(m.configFile(agent), text, nil, &file) // a broken file mustn't keep the machine from leaving the cluster
	for _, p := range file.Plugins {
		if p.Kind == "volume" && p.Name == "local" && p.Config != nil && filepath.IsAbs(p.Config.Path) {
			return p.Config.Path
		}
	}
	return volumeFolder(m.dataDir(agent))
}

// linkVolumeFolder makes the default volume folder a symlink to the configured folder. The next join overwrites the
// configuration, so without the link, the new agent wouldn't find the volumes.
func (m *Machine) linkVolumeFolder() error {
	configured, link := m.configuredVolumeFolder(), volumeFolder(m.dataDir(agent))
	if len(volumeFiles(configured)) == 0 || sameFile(configured, link) || !exists(filepath.Dir(link)) {
		return nil
	}
	if os.Remove(link) != nil { // the default folder has volumes from before the operator chose another folder
		if _, err := setAside(link); err != nil {
			return err
		}
	}
	if err := os.Symlink(configured, link); err != nil {
		return fmt.Errorf("note where the volumes are: %w", err)
	}
	return atomicfile.SyncDir(filepath.Dir(link))
}

// explainVolumes says what becomes of this machine's volumes when it leaves.
func (m *Machine) explainVolumes() []string {
	lines := explainLocalVolumes(volumeNames(m.configuredVolumeFolder()))
	if roles := filepath.Join(m.dataDir(agent), "volumes", "roles"); hasData(roles) {
		lines = append(lines, "No task can use its persistent volumes anymore, which are in "+roles+".")
	}
	return lines
}

// explainVolumes describes what happens to a removed machine's local volumes. If the machine's agent answers, the text lists the volumes.
func (t target) explainVolumes(ctx context.Context, c *client.Client) []string {
	ctx, cancel := context.WithTimeout(ctx, listingTime)
	defer cancel()
	volumes, err := []client.LocalVolume(nil), errors.New("no agent is registered")
	for _, a := range t.agents {
		if err != nil && a.Address != "" {
			volumes, err = c.LocalVolumes(ctx, &client.Agent{ID: a.ID})
		}
	}
	if err != nil {
		return []string{
			"Its agent didn't list its local volumes; `mezzo job volume list` shows those of a team's jobs. They stay on its disk, and come back if it " +
				"joins this cluster again. Until then, their jobs wait, but anonymous volumes start empty elsewhere. If the disk is lost, use `mezzo job volume restore`.",
		}
	}
	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	return explainLocalVolumes(names)
}

func explainLocalVolumes(names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{
		"It has these local volumes: " + strings.Join(names, ", ") + ".",
		"They stay on its disk, and come back if it joins this cluster again. Until then, their jobs wait, but anonymous volumes start empty elsewhere. " +
			"To keep a job running, first run `mezzo job volume move NAME --to MACHINE`.",
	}
}
