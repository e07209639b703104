// Command logger-archive is a logger that keeps the whole output of each container outside its sandbox, for example on a shared
// file system. It writes each piece at its offset, so pieces that come twice do no harm.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// Config is the plugin's config block.
type Config struct {
	Folder   string    `config:"folder" doc:"Gets a folder for each container. The default is the plugin's data folder."`
	MaxSize  sdk.Bytes `config:"max_size" default:"1GiB" doc:"How much of each stream to keep."`
	MaxTotal sdk.Bytes `config:"max_total" default:"4GiB" doc:"How much the folder can hold. When it's full, new output waits until you delete files."`
}

// overhead is added to the size of each file and folder, so that many small ones can't fill the disk either.
const overhead = 4 << 10

type archive struct {
	Config

	mu       sync.Mutex
	room     int64     // how many more bytes fit into the folder
	measured time.Time // when the folder was last measured
}

// New creates the folder.
func New(_ context.Context, h sdk.Host, c Config) (*archive, error) {
	c.Folder = cmp.Or(c.Folder, h.DataDir)
	if err := os.MkdirAll(c.Folder, 0o700); err != nil {
		return nil, sdk.ConfigError(err, "folder")
	}
	return &archive{Config: c}, nil
}

// Write writes to FOLDER/CONTAINER/STREAM.
func (a *archive) Write(_ context.Context, r logger.WriteRequest) error {
	room := int64(a.MaxSize) - r.Offset
	if room <= 0 {
		return nil // after an error, the agent would try again
	}
	return a.write(r.Container, r.Stream, r.Data[:min(room, int64(len(r.Data)))], r.Offset)
}

// Close writes container.json, which says whose output it is, and that it's complete.
func (a *archive) Close(_ context.Context, r logger.CloseRequest) error {
	description, err := json.Marshal(r.Container)
	if err != nil {
		return err
	}
	return a.write(r.Container, "container.json", description, 0)
}

func (a *archive) write(c logger.Container, name string, data []byte, offset int64) error {
	size := int64(len(data))
	if offset == 0 {
		size += 2 * overhead // the file, and maybe its folder
	}
	if err := a.reserve(size); err != nil {
		return err
	}
	folder := filepath.Join(a.Folder, c.ID)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(folder, name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Close())
}

// reserve counts a write against max_total. Tasks decide how much they print, so without a limit they could fill the disk.
func (a *archive) reserve(size int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if size > a.room && time.Since(a.measured) > time.Minute { // this is the first write, or files may have been deleted
		a.room, a.measured = int64(a.MaxTotal)-sizeOf(a.Folder), time.Now()
	}
	if size > a.room {
		return errors.New("the archive is full: delete old output, or raise max_total") // the agent tries again later
	}
	a.room -= size
	return nil
}

// sizeOf adds up what is in a folder. It skips what it can't read, such as files that were just deleted.
func sizeOf(folder string) (size int64) {
	_ = fs.WalkDir(os.DirFS(folder), ".", func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // see above
		}
		size += overhead
		if info, err := e.Info(); err == nil && !e.IsDir() {
			size += info.Size()
		}
		return nil
	})
	return size
}

func main() {
	serve.Logger("archive", "0.1.0", New, serve.Doc("Keeps the output of containers in a folder."))
}
