package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/watchdog"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const standardStream = "-"

func (a *app) newVolumeExport() *cobra.Command {
	r := job.VolumeRequest{Kind: job.ExportVolume, ID: job.NewDispatchID()}
	c := volumeCommand(&r, "export NAME FILE", "Save a volume's files as a tar archive",
		"mezzo job volume export web_db db.tar.gz\nmezzo job volume export web_db - | tar -t",
		func(ctx context.Context, args []string) error { return a.exportVolume(ctx, r, args[1]) })
	c.Long = c.Short + `. The archive shows one moment: the volume's writers are
paused while its machine makes a copy. A FILE that ends in .gz or .tgz is compressed, and - is stdout.
Only you can read FILE. If the export fails, FILE stays as it was.`
	c.Flags().BoolVar(&r.Live, "live", false, "don't pause the writers; a database may not start from such a copy")
	return c
}

func (a *app) exportVolume(ctx context.Context, r job.VolumeRequest, file string) error {
	var size int64
	err := writeArchive(file, func(w io.Writer) (err error) {
		size, err = a.download(ctx, r, w)
		return err
	})
	if ctx.Err() != nil && err != nil {
		return interruptedError("the export is canceled")
	}
	if err != nil || file == standardStream {
		return err
	}
	result := map[string]any{"volume": r.Volume, "file": file, "tar_bytes": size}
	return a.show(result, func() { say("%s: exported %s to %s", r.Volume, formatSize(size), file) })
}

func (a *app) download(ctx context.Context, r job.VolumeRequest, w io.Writer) (int64, error) {
	archive, err := a.client.Export(ctx, r)
	if err != nil {
		return 0, err
	}
	defer archive.Close()
	source := &meteredReader{from: archive, bar: newProgressBar("exporting " + r.Volume)}
	if v, _ := a.volumeWithOperation(ctx, r.ID); v != nil { // if the lookup fails, the bar has no total
		source.total = int64(max(v.Progress.Total, v.UsedBytes))
	}
	size, err := watchdog.Copy(w, source)
	source.bar.clear()
	if _, local := errors.AsType[*os.PathError](err); err == nil || local {
		return size, err
	}
	if o := a.resultAfterBreak(ctx, r.ID); o != nil && o.Phase == job.Failed {
		return size, failureOf(r.Volume, *o)
	}
	return size, fmt.Errorf("the export of %s broke off: %w", r.Volume, err)
}

// resultAfterBreak returns the operation whose stream broke, or nil. It waits briefly for the scheduler to record the cause.
func (a *app) resultAfterBreak(ctx context.Context, id string) *job.Operation {
	for began := time.Now(); ; {
		v, _ := a.volumeWithOperation(ctx, id) // if the lookup fails, the caller still has the stream's error
		if v == nil {
			return nil
		}
		if !v.Operation.Phase.Active() || time.Since(began) > listingTime || backoff.Sleep(ctx, pollInterval) != nil {
			return v.Operation
		}
	}
}

func writeArchive(file string, write func(io.Writer) error) error {
	sent, plain := crc32.NewIEEE(), write
	write = func(w io.Writer) error { return plain(io.MultiWriter(w, sent)) }
	if isCompressed(file) {
		write = compressed(write)
	}
	if file == standardStream {
		return writeStream(os.Stdout, write)
	}
	info, err := os.Stat(file)
	switch {
	case err != nil || info.Mode().IsRegular():
		return replaceFile(file, write, func(saved io.Reader) error { return checkSaved(saved, isCompressed(file), sent.Sum(nil)) })
	case info.IsDir():
		return fmt.Errorf("%s is a folder; name the archive, as in %s", file, filepath.Join(file, "volume.tar"))
	}
	stream, err := os.OpenFile(file, os.O_WRONLY, 0) // this is a pipe or a device, so write to it instead of replacing it
	if err != nil {
		return err
	}
	return errors.Join(writeStream(stream, write), stream.Close())
}

func isCompressed(file string) bool {
	return strings.HasSuffix(file, ".gz") || strings.HasSuffix(file, ".tgz")
}

// checkSaved reads an archive back, and returns an error unless it has the given CRC-32.
func checkSaved(saved io.Reader, compressed bool, want []byte) (err error) {
	if compressed {
		if saved, err = gzip.NewReader(saved); err != nil {
			return err
		}
	}
	got := crc32.NewIEEE()
	if _, err := watchdog.Copy(got, saved); err != nil {
		return err
	}
	if !bytes.Equal(got.Sum(nil), want) {
		return errors.New("it differs from what was written")
	}
	return nil
}

func compressed(write func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		packer := gzip.NewWriter(w)
		if err := write(packer); err != nil {
			return err
		}
		return packer.Close()
	}
}

func writeStream(stream *os.File, write func(io.Writer) error) error {
	if term.IsTerminal(stream.Fd()) {
		return errors.New("an archive can't go to a terminal; name a file, or use a pipe")
	}
	return write(stream)
}

// replaceFile writes a file that only its owner can read. The file appears only once it's complete, checked and synced to disk.
func replaceFile(file string, write func(io.Writer) error, check func(io.Reader) error) error {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	temp, err := os.CreateTemp(filepath.Dir(file), ".mezzo-export-")
	if err != nil {
		return fmt.Errorf("create %s: %w", file, errors.Unwrap(err))
	}
	err = atomicfile.StreamThrough(temp, file, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		if err := check(io.NewSectionReader(temp, 0, math.MaxInt64)); err != nil {
			return fmt.Errorf("read %s back: %w", file, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}

func (a *app) newVolumeImport() *cobra.Command {
	r := job.VolumeRequest{Kind: job.ImportVolume, ID: job.NewDispatchID()}
	c := volumeCommand(&r, "import NAME FILE", "Replace a volume's files with those of a tar archive, or make a new volume",
		"mezzo job volume import web_db db.tar.gz\ntar -c -C ./data . | mezzo job volume import web_files - --to agent2 --size 20GiB",
		func(ctx context.Context, args []string) error { return a.importVolume(ctx, r, args[1]) })
	c.Long = c.Short + `. FILE can be
compressed with gzip, and - is stdin. The volume's jobs restart. The copy that they had is kept,
as NAME.retired-TIME.`
	addTargetFlag(c, &r)
	c.Flags().StringVar(&r.Size, "size", "", "the new copy's `SIZE`, such as 20GiB (default: the volume keeps its size)")
	return c
}

func (a *app) importVolume(ctx context.Context, r job.VolumeRequest, file string) error {
	archive, size, err := openArchive(file, r.Volume)
	if err != nil {
		return err
	}
	defer archive.Close()
	source := &meteredReader{from: archive, total: size, bar: newProgressBar("importing " + r.Volume)}
	o, err := a.client.Import(ctx, r, interruptible(ctx, source))
	source.bar.clear()
	if err == nil {
		return a.followOperation(ctx, r, o)
	}
	if ctx.Err() != nil {
		return interruptedError("the import is canceled, unless all files had arrived. To see which: mezzo job volume list " + r.Volume)
	}
	if unreadable, local := errors.AsType[*os.PathError](err); local {
		return unreadable
	}
	if known := a.resultAfterBreak(ctx, r.ID); known != nil && known.Step != job.StepCopying {
		return a.followOperation(ctx, r, *known)
	}
	return err
}

// interruptible returns a reader that fails as soon as ctx ends. Otherwise, a request could block forever on an idle pipe.
func interruptible(ctx context.Context, from io.Reader) io.Reader {
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	go func() {
		_, err := watchdog.Copy(writer, from)
		writer.CloseWithError(err)
	}()
	return reader
}

// openArchive opens the file to import into a volume. The size is 0 for a pipe.
func openArchive(file, volume string) (_ *os.File, size int64, err error) {
	archive := os.Stdin
	if file != standardStream {
		archive, err = os.Open(file)
		if err != nil {
			return nil, 0, err
		}
	}
	info, err := archive.Stat()
	switch {
	case err != nil:
	case info.IsDir():
		err = fmt.Errorf("%s is a folder, not a tar archive; to import its files: tar -c -C %[1]s . | mezzo job volume import %s -", file, volume)
	case term.IsTerminal(archive.Fd()):
		err = errors.New("an archive can't come from a terminal; name a file, or use a pipe")
	case !info.Mode().IsRegular():
		return archive, 0, nil
	case info.Size() == 0:
		err = fmt.Errorf("%s is empty, so it isn't a tar archive", archive.Name())
	default:
		return archive, info.Size(), nil
	}
	archive.Close()
	return nil, 0, err
}

type meteredReader struct {
	from        io.Reader
	bar         *progressBar
	done, total int64
}

func (m *meteredReader) Read(p []byte) (int, error) {
	n, err := m.from.Read(p)
	m.done += int64(n)
	m.bar.show(m.done, m.total)
	return n, err
}
