// Package savedlogin keeps a user's logins to clusters in their configuration folder, and chooses the one that a command uses.
//
// All command lines import it, so it must stay small: it imports sdk/leader, user and clusterca, and nothing of the host or of a framework.
package savedlogin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// FolderVariable is the environment variable that overrides the location of the user's Mezzo configuration folder.
const FolderVariable = "MEZZO_CONFIG_DIR"

const (
	// Each login has its own file, so commands that save different logins at once need no lock.
	extension = ".json"
	// currentFile is the file that stores the name of the login that commands use by default.
	currentFile = "current"

	maxName        = 100
	nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
)

// ErrNotSaved means that no login is saved under the given name.
var ErrNotSaved = errors.New("no saved login")

// Login is what a command needs to reach one cluster.
type Login struct {
	// Name distinguishes the login from the user's other logins. See CheckName.
	Name string `json:"-"`
	// Masters are URLs, such as https://10.0.0.1:5050. Commands keep the list up to date.
	Masters []string `json:"masters"`
	// Address is the URL where the user logged in, which may belong to a load balancer. It always remains in Masters.
	Address string `json:"address,omitempty"`
	// Schedulers are the job schedulers' addresses. They're needed only if the schedulers aren't on the masters' hosts at the default port.
	Schedulers []string `json:"schedulers,omitempty"`
	// CA is the certificate of the cluster's CA, in PEM. It's empty if the system's CAs trust the masters.
	CA string `json:"ca,omitempty"`

	Principal string `json:"principal,omitempty"`
	Secret    string `json:"secret,omitempty"`
	// SignOn holds the tokens if the user logged in with single sign-on. It's then used instead of Secret.
	SignOn *user.SignOn `json:"sign_on,omitempty"`
}

// CheckName returns an error if name isn't a valid name for a login.
func CheckName(name string) error {
	if name == "" || len(name) > maxName || name[0] == '.' || name[0] == '-' || strings.Trim(name, nameCharacters) != "" {
		return fmt.Errorf("invalid name for a login, %q: use letters, digits, dots, dashes and underscores", name)
	}
	return nil
}

// Folder returns the folder with the logins. It may not exist.
func Folder() (string, error) {
	if dir := os.Getenv(FolderVariable); dir != "" {
		return filepath.Join(dir, "logins"), nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find your configuration folder: %w; set %s", err, FolderVariable)
	}
	return filepath.Join(dir, "mezzo", "logins"), nil
}

// Save stores a login, replacing any login with the same name, and makes it the current login.
func Save(l Login) error {
	if err := l.Store(); err != nil {
		return err
	}
	return write(currentFile, []byte(l.Name+"\n"))
}

// Store is like Save, but doesn't change which login is the current one.
func (l Login) Store() error {
	if err := CheckName(l.Name); err != nil {
		return err
	}
	data, _ := json.MarshalIndent(l, "", "  ") // can't fail
	return write(l.Name+extension, append(data, '\n'))
}

func write(file string, data []byte) error {
	dir, err := Folder()
	if err != nil {
		return err
	}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = atomicfile.SaveBackup(filepath.Join(dir, file), data)
	}
	if err == nil {
		err = atomicfile.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("save the login: %w; to use another folder, set %s", err, FolderVariable)
	}
	return nil
}

// read returns a file's text.
func read(file string) (text, path string, _ error) {
	dir, err := Folder()
	if err != nil {
		return "", "", err
	}
	path = filepath.Join(dir, file)
	data, err := textfile.Read(path)
	return string(data), path, err
}

// Load returns the login with the given name, or ErrNotSaved if there is none.
func Load(name string) (Login, error) {
	l := Login{Name: name}
	if err := CheckName(name); err != nil {
		return l, err
	}
	text, path, err := read(name + extension)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return l, fmt.Errorf("%w is named %q; 'mezzo login list' shows yours", ErrNotSaved, name)
	case err != nil:
		return l, fmt.Errorf("read the saved login: %w", err)
	case json.Unmarshal([]byte(text), &l) != nil || len(l.Masters) == 0: // don't return the decoder's error: it could quote the secret
		return l, fmt.Errorf("the saved login in %s is damaged; run 'mezzo logout %s', and log in again", path, name)
	}
	return l, nil
}

// Names returns the names of all saved logins, sorted.
func Names() (names []string) {
	dir, err := Folder()
	if err != nil {
		return nil
	}
	files, _ := os.ReadDir(dir) // a user without the folder has no logins
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), extension); ok && CheckName(name) == nil {
			names = append(names, name)
		}
	}
	return names
}

// Current returns the name of the login that commands use by default, or "" if there is none.
func Current() string {
	text, _, _ := read(currentFile) // ignore errors: a program without a home folder just has no logins
	return strings.TrimSpace(text)
}

// Use makes a saved login the current one.
func Use(name string) error {
	if _, err := Load(name); err != nil {
		return err
	}
	return write(currentFile, []byte(name+"\n"))
}

// Remove deletes a login. If it was the current login, no other takes its place, so that commands don't silently switch clusters.
func Remove(name string) error {
	if _, err := Load(name); errors.Is(err, ErrNotSaved) || CheckName(name) != nil {
		return err
	}
	dir, err := Folder()
	if err == nil && Current() == name {
		err = os.Remove(filepath.Join(dir, currentFile))
	}
	if err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, name+extension))
}
