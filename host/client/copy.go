package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Upload copies a local file or folder into the container, as the container's user. If to is a folder there, the copy is made in it.
// If from ends with "/.", only its contents are copied. The container needs sh and tar.
func (c *Container) Upload(ctx context.Context, from, to string) error {
	contents := filepath.Base(from) == "."
	from, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	source, err := filepath.EvalSymlinks(from)
	if err != nil {
		return err
	}
	if info, err := os.Stat(source); err == nil && contents && !info.IsDir() {
		return fmt.Errorf("%s is not a folder", from)
	}
	var answer head
	if err := c.Run(ctx, nil, &answer, "sh", "-c", `if [ -d "$1" ]; then echo folder; fi`, "sh", to); err != nil {
		return err
	}
	folder, name := path.Dir(to), path.Base(to)
	if len(answer) > 0 || strings.HasSuffix(to, "/") {
		folder, name = to, filepath.Base(from)
		if contents {
			name = "."
		}
	}
	return c.Run(ctx, func(w io.Writer) error { return pack(w, source, name) }, io.Discard, "tar", "-x", "-o", "-f", "-", "-C", folder)
}

// Download copies a file or folder out of the container. If to is a folder, the copy is made in it. Whatever the container sends,
// nothing is written outside of the copy. Links that could lead out of it are passed to leftOut instead. The container needs tar.
func (c *Container) Download(ctx context.Context, from, to string, leftOut func(link string)) error {
	return download(ctx, from, to, leftOut, func(ctx context.Context, w io.Writer, folder, name string) error {
		return c.Run(ctx, nil, w, "tar", "-c", "-f", "-", "-C", folder, "./"+name)
	})
}

// archiver writes a tar archive of the file or folder with a name in another folder.
type archiver func(ctx context.Context, w io.Writer, folder, name string) error

func download(ctx context.Context, from, to string, leftOut func(link string), archive archiver) error {
	folder, name := path.Split(path.Clean(from))
	if name == "" || name == ".." || path.Base(from) == "." {
		folder, name = from, "."
	}
	to, err := destination(to, name)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { _ = r.Close() }()
	go func() { w.CloseWithError(archive(ctx, w, cmp.Or(folder, "."), name)) }()
	if err := unpack(r, name, to, leftOut); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r) // tar's failure comes after the end of the archive
	return err
}

// destination returns where the copy of something with this name goes. It refuses a link that the user hasn't named, because an
// earlier copy may have put it there.
func destination(to, name string) (string, error) {
	if info, _ := os.Stat(to); info == nil || !info.IsDir() || name == "." {
		return to, nil
	}
	to = filepath.Join(to, name)
	if target, err := os.Readlink(to); err == nil {
		return "", fmt.Errorf("%s is a link to %q; remove it, or copy to another folder", to, target)
	}
	return to, nil
}

// Has reports whether the container can start a program. If it can't find out, it returns true.
func (c *Container) Has(ctx context.Context, program string) bool {
	const notExecutable, notFound = 126, 127
	p, err := c.Exec(ctx, Command{Arguments: []string{program, "--help"}, NoInput: true})
	if err != nil {
		return true // a refusal, for example, says nothing about the program
	}
	defer p.Close()
	var complaint head
	_ = p.Output(io.Discard, &complaint) // Wait fails, too
	code, _ := p.Wait(ctx)
	return code != notExecutable && code != notFound && !bytes.Contains(complaint, []byte("Failed to execute")) // mezzo-init's words
}

// Run runs a command to its end. input writes its input, unless it's nil. If the command fails, the error has its message.
func (c *Container) Run(ctx context.Context, input func(io.Writer) error, output io.Writer, arguments ...string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p, err := c.Exec(ctx, Command{Arguments: arguments, NoInput: input == nil})
	if err != nil {
		return err
	}
	defer p.Close()
	if input != nil {
		go func() {
			if err := p.Input(ctx).feed(input); err != nil {
				cancel(err)
			}
		}()
	}
	var complaint head
	if err := p.Output(output, &complaint); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	code, err := p.Wait(ctx)
	if code != 0 {
		return fmt.Errorf("run %s in the task: exit code %d: %s", arguments[0], code, bytes.TrimSpace(complaint))
	}
	return err
}

// feed sends all that write writes, and ends the input. A command that ends before it has read everything is no error.
func (in *Input) feed(write func(io.Writer) error) error {
	if err := write(in); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	_, _ = in.EOF(), in.Close() // Wait says why they fail
	return in.Wait()
}

// head keeps the beginning of what is written to it.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	const most = 4 << 10
	*h = append(*h, p[:min(len(p), most-len(*h))]...)
	return len(p), nil
}
