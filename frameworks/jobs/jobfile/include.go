package jobfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// include implements the HCL function file(). HCL applies Unicode normalization to strings, which would corrupt some files. So
// if the content is binary or not normalized, include returns a placeholder. File.restore swaps the real content back in later.
func (f *File) include(args []cty.Value, _ cty.Type) (cty.Value, error) {
	if f.dir == "" {
		return cty.NilVal, errors.New("packages can't read your files")
	}
	r, err := os.OpenInRoot(f.dir, args[0].AsString())
	if err != nil {
		return cty.NilVal, err
	}
	defer r.Close()
	data, err := ReadAtMost(r, job.MaxSize)
	if err != nil {
		return cty.NilVal, err
	}
	content := string(data)
	f.included[content] = args[0].AsString()
	if utf8.Valid(data) && cty.NormalizeString(content) == content {
		return cty.StringVal(content), nil
	}
	standIn := fmt.Sprintf("file-%x-", sha256.Sum256(data))
	standIn += strings.Repeat("-", max(0, len(data)-len(standIn))) // pad to the content's length, so that size limits still apply
	f.standIns[standIn] = content
	return cty.StringVal(standIn), nil
}

// restore replaces the placeholders that File.include returned with the real content. It does so in the job's JSON form,
// which can't hold binary data. So binary data is allowed only as the content of a task's file, which is restored separately.
func (f *File) restore(s *job.Spec) error {
	if len(f.standIns) == 0 {
		return nil
	}
	f.restoreBinaryFiles(&s.Task)
	for n := range s.Task.Containers {
		f.restoreBinaryFiles(&s.Task.Containers[n].Task)
	}
	encoded, err := json.Marshal(s)
	if err != nil {
		return err
	}
	for standIn, content := range f.standIns {
		if !utf8.ValidString(content) && bytes.Contains(encoded, []byte(standIn)) {
			return fmt.Errorf("%w %q: %s isn't UTF-8 text, so it can only be the whole content of a file that isn't a template",
				job.ErrInvalid, s.Name, f.included[content])
		}
		quoted, _ := json.Marshal(content) // can't fail for a string
		encoded = bytes.ReplaceAll(encoded, []byte(standIn), quoted[1:len(quoted)-1])
	}
	*s = job.Spec{}
	return json.Unmarshal(encoded, s)
}

func (f *File) restoreBinaryFiles(t *job.Task) {
	isBinary := func(text string) bool { return !utf8.ValidString(f.standIns[text]) }
	for _, path := range slices.Sorted(maps.Keys(t.Files)) {
		if isBinary(t.Files[path]) {
			t.FileBlocks = append(t.FileBlocks, job.File{Path: path, Content: t.Files[path]})
			delete(t.Files, path)
		}
	}
	for n := range t.FileBlocks {
		if block := &t.FileBlocks[n]; isBinary(block.Content) && !block.Template {
			block.Content, block.Base64 = "", base64.StdEncoding.EncodeToString([]byte(f.standIns[block.Content]))
		}
	}
}
