package process

// Kept is a program that can still be started after its file was replaced or removed.
type Kept struct {
	// Path and SHA256 describe the original file.
	Path, SHA256 string
	copy         string // the path to open instead of Path
	// Release frees the copy.
	Release func()
}

// Keep preserves the program so that it can be started after Close. It may create a file in dir.
func (b *Binary) Keep(dir string) (_ *Kept, err error) {
	k := &Kept{Path: b.Path, SHA256: b.SHA256}
	if k.copy, k.Release, err = b.keep(dir); err != nil {
		return nil, err
	}
	return k, nil
}

// Open is like OpenBinary, but opens the copy that Keep made. A process started from the copy still gets the original file's name.
func (k *Kept) Open() (*Binary, error) {
	b, err := OpenBinary(k.copy, k.SHA256)
	if err == nil {
		b.Path, b.copy = k.Path, k.copy
	}
	return b, err
}

// CheckOriginal returns an error from OpenBinary if the file at the original path is missing or is no longer this program.
func (k *Kept) CheckOriginal() error {
	b, err := OpenBinary(k.Path, k.SHA256)
	if err == nil {
		_ = b.Close()
	}
	return err
}
