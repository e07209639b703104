package signin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// savedSession is what a restarted master needs to resume a session. Each has a file, which goes away when the session ends.
type savedSession struct {
	Who auth.Principal
	// Header has the credentials. After a single sign-on there are none, and Provider is the provider's id.
	Header   http.Header
	Provider string
}

func (a *API) file(hash [sha256.Size]byte) string {
	return filepath.Join(a.config.Dir, fmt.Sprintf("%x", hash))
}

func (a *API) fileOf(id string) string { return a.file(sha256.Sum256([]byte(id))) }

// cipherOf returns the cipher of a session's file. Its key depends on the cluster's keys, and on the ID, which only the browser keeps.
func (a *API) cipherOf(id string) cipher.AEAD {
	key := sha256.Sum256(slices.Concat([]byte("mezzo session v1"), a.config.Keys, []byte(id)))
	block, _ := aes.NewCipher(key[:])              // the key has a valid size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // can't fail for AES
	return aead
}

// expireFiles schedules the removal of the files from before the restart, because some of their browsers never come back.
func (a *API) expireFiles() {
	entries, _ := os.ReadDir(a.config.Dir) // the first session creates the folder
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			time.AfterFunc(a.config.Lifetime-time.Since(info.ModTime()), func() { _ = os.Remove(filepath.Join(a.config.Dir, e.Name())) })
		}
	}
}

// save ignores errors, because a full disk must not lock administrators out. The session then lasts until the master restarts.
func (a *API) save(id string, s savedSession) {
	data, _ := json.Marshal(s)
	_ = os.MkdirAll(a.config.Dir, 0o700)
	_ = os.WriteFile(a.fileOf(id), a.cipherOf(id).Seal(nil, nil, data, nil), 0o600)
}

// resume continues a session from before the restart, if its credentials are still valid. It fails only if they can't be checked now.
func (a *API) resume(r *http.Request, id string) error {
	if _, running := a.sessions.Find(id); running || id == "" {
		return nil
	}
	who, err := a.recheck(r, id)
	if _, wait := errors.AsType[*auth.TooManyGuessesError](err); wait || errors.Is(err, auth.ErrCantAuthenticate) {
		return err
	}
	a.resuming.Lock()
	defer a.resuming.Unlock()
	_, running := a.sessions.Find(id)
	if _, missing := os.Stat(a.fileOf(id)); err == nil && !running && missing == nil {
		_, _ = a.sessions.Begin(id, who) // if the session has expired, the user signs in again
	}
	return nil
}

func (a *API) recheck(r *http.Request, id string) (auth.Principal, error) {
	var saved savedSession
	sealed, _ := os.ReadFile(a.fileOf(id)) // Open fails if there is no file
	if data, err := a.cipherOf(id).Open(nil, nil, sealed, nil); err != nil || json.Unmarshal(data, &saved) != nil {
		return auth.Anonymous, auth.ErrNoCredentials
	}
	if slices.ContainsFunc(a.config.Providers, func(p Provider) bool { return p.id() == saved.Provider }) {
		return saved.Who, nil
	}
	again := &http.Request{Header: saved.Header, RemoteAddr: r.RemoteAddr}
	who, err := a.config.Authenticator.Authenticate(again.WithContext(r.Context()))
	who.Expires = saved.Who.Expires
	return who, err
}
