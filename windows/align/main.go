// Command align rewrites programs for Windows so that each section begins at a multiple of the page size in the file.
//
// Go's linker aligns them to 512 bytes, and has no option to change that. Windows loads the pages of such a program when they
// are used. Wine can't map the file, so each process gets a private copy of the whole program.
//
// Sign the programs after this has run, because it rewrites them.
package main

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

const page = 4096

func main() {
	for _, path := range os.Args[1:] {
		if err := rewrite(path); err != nil {
			fmt.Fprintf(os.Stderr, "align %s: %v\n", path, err)
			os.Exit(1)
		}
	}
}

// rewrite replaces a program atomically, unless it's aligned.
func rewrite(path string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	aligned, err := align(old)
	if err != nil || bytes.Equal(old, aligned) {
		return err
	}
	draft := fmt.Sprint(path, ".", os.Getpid())
	if err := os.WriteFile(draft, aligned, 0o755); err != nil {
		return err
	}
	return os.Rename(draft, path)
}

// align returns a program with its sections moved. Their addresses in memory stay the same, so only the headers change.
func align(program []byte) ([]byte, error) {
	f, err := pe.NewFile(bytes.NewReader(program))
	if err != nil {
		return nil, err
	}
	optional, ok := f.OptionalHeader.(*pe.OptionalHeader64)
	if !ok || optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_SECURITY].Size+optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_DEBUG].Size > 0 {
		return nil, errors.New("want a 64-bit program without a signature or a debug directory, which refer to places in the file")
	}
	const signatureAt, signatureSize = 0x3c, 4
	fileAt := int(binary.LittleEndian.Uint32(program[signatureAt:])) + signatureSize
	optionalAt := fileAt + binary.Size(f.FileHeader)
	sectionsAt := optionalAt + int(f.SizeOfOptionalHeader)
	sections := make([]pe.SectionHeader32, f.NumberOfSections)
	if _, err := binary.Decode(program[sectionsAt:], binary.LittleEndian, sections); err != nil {
		return nil, err
	}
	out := appendPages(nil, program[:optional.SizeOfHeaders])
	optional.FileAlignment, optional.SizeOfHeaders = page, uint32(len(out))
	header := f.FileHeader
	for i, s := range sections {
		if s.SizeOfRawData == 0 {
			continue
		}
		at := uint32(len(out))
		out = appendPages(out, program[s.PointerToRawData:][:s.SizeOfRawData])
		sections[i].PointerToRawData, sections[i].SizeOfRawData = at, uint32(len(out))-at
		if f.PointerToSymbolTable == s.PointerToRawData { // Go gives the table a section of its own
			header.PointerToSymbolTable = at
		}
	}
	for at, part := range map[int]any{fileAt: header, optionalAt: optional, sectionsAt: sections} {
		if _, err := binary.Encode(out[at:], binary.LittleEndian, part); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// appendPages appends data, and zeros up to the end of a page.
func appendPages(out, data []byte) []byte {
	return append(append(out, data...), make([]byte, (page-len(data)%page)%page)...)
}
