package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

type formatter struct {
	check, recursive bool
	changed          []string
}

func newFmt(o *cli.Options) *cobra.Command {
	f := &formatter{changed: []string{}}
	cmd := &cobra.Command{
		Use: "fmt [PATH...]", Short: "Format configuration and job files", GroupID: "check",
		Long: `Indents and aligns HCL files in place, and prints the names of those that it changed. For a folder (default: the current one), it
formats the *.hcl files that aren't hidden. With -, it reads standard input and writes standard output.

It changes only spaces and tabs: comments, line endings, permissions and links stay. It reports a file with a syntax error, leaves it
as it is, continues with the others, and exits with 1.`,
		Example: "  mezzo fmt /etc/mezzo\n  mezzo fmt --check --recursive\n  mezzo fmt - <web.hcl",
		RunE: func(cmd *cobra.Command, paths []string) (err error) {
			switch {
			case slices.Equal(paths, []string{"-"}):
				if err = f.stream(cmd.InOrStdin(), cmd.OutOrStdout()); !f.check {
					return err
				}
			case slices.Contains(paths, "-"):
				return cli.UsageError{Err: errors.New("- (standard input) must be the only path")}
			case len(paths) == 0:
				err = f.path(".")
			default:
				for _, path := range paths {
					err = errors.Join(err, f.path(path))
				}
			}
			if err = errors.Join(err, f.print(o, cmd.OutOrStdout())); err == nil && f.check && len(f.changed) > 0 {
				return cli.ExitError(cli.ExitFailed)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&f.check, "check", false, "change nothing; list the files that aren't formatted, and exit with 1 if there are any")
	cmd.Flags().BoolVarP(&f.recursive, "recursive", "r", false, "also format subfolders that aren't hidden")
	return cmd
}

func (f *formatter) print(o *cli.Options, w io.Writer) error {
	return o.Print(w, cli.Rows{Notes: f.changed, Value: map[string]any{"files": f.changed}})
}

func (f *formatter) stream(in io.Reader, out io.Writer) error {
	source, err := io.ReadAll(in)
	if err != nil {
		return fmt.Errorf("read standard input: %w", err)
	}
	formatted, err := format("stdin", source)
	switch {
	case err != nil:
	case !f.check:
		_, err = out.Write(formatted)
	case !bytes.Equal(source, formatted):
		f.changed = append(f.changed, "stdin")
	}
	return err
}

// path formats a file or a folder. Inside a folder, it follows symlinks to files, but not symlinks to other folders.
func (f *formatter) path(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return f.file(path)
	case !info.IsDir():
		return fmt.Errorf("%s is not a regular file; for a pipe, use mezzo fmt -", path)
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		entry := filepath.Join(path, e.Name())
		if wanted := e.IsDir() && f.recursive || filepath.Ext(entry) == ".hcl" && !isFolder(entry); wanted && !strings.HasPrefix(e.Name(), ".") {
			err = errors.Join(err, f.path(entry))
		}
	}
	return err
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func (f *formatter) file(path string) error {
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	formatted, err := format(path, source)
	if err != nil || bytes.Equal(source, formatted) {
		return err
	}
	if !f.check {
		if err := rewrite(path, source, formatted); err != nil {
			return err
		}
	}
	f.changed = append(f.changed, path)
	return nil
}

// format returns the formatted source. It keeps a byte order mark, which hclwrite would drop.
func format(name string, source []byte) ([]byte, error) {
	_, problems := hclfile.Parse(name, source)
	if err := hclfile.NewError(problems, map[string][]byte{name: hclfile.Text(source)}); err != nil {
		return nil, err
	}
	text := textfile.Decode(source)
	mark, isUTF8 := bytes.CutSuffix(source, text)
	if !isUTF8 {
		return nil, fmt.Errorf("%s is in UTF-16; to format it, save it as UTF-8", name)
	}
	return slices.Concat(mark, bytes.TrimRight(hclwrite.Format(text), " ")), nil
}

// rewrite overwrites a file in place, to preserve its owner, permissions and links. It doesn't truncate the file before
// writing, so if the disk is full, there's still room to restore the old text.
func rewrite(path string, old, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(text, 0); err != nil {
		_, again := file.WriteAt(old, 0)
		text, err = old, errors.Join(err, again)
	}
	return errors.Join(err, file.Truncate(int64(len(text))), file.Close())
}
