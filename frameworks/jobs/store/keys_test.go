package store

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
)

// newKeys returns a key for each letter.
func newKeys(t *testing.T, letters string) (all Keys) {
	for _, letter := range letters {
		keys, err := ParseKeys(strings.Repeat(string(letter), 64))
		must(t, err)
		all = append(all, keys...)
	}
	return all
}

func TestKeyFiles(t *testing.T) {
	t.Parallel()
	secret := bytes.Repeat([]byte{0xfb, 0xff}, 16)
	digits := hex.EncodeToString(secret)
	for _, text := range []string{
		digits, digits + "\n", digits + "\r\n", "\ufeff " + strings.ToUpper(digits) + " \n\n", "# new\n" + digits + " # since May\n" + strings.Repeat("a", 32),
		"\xff\xfe" + strings.Join(strings.Split(digits+"\r\n", ""), "\x00") + "\x00",
		// After a rotation, the new key and the old one can have different encodings.
		digits + "\n\ufeff" + strings.Repeat("a", 32), digits + "\n\xff\xfe" + strings.Repeat("a\x00", 32),
		"\xff\xfe" + strings.Join(strings.Split(digits+"\r\n", ""), "\x00") + "\x00" + strings.Repeat("a", 32),
		base64.StdEncoding.EncodeToString(secret) + "\r\n", base64.RawURLEncoding.EncodeToString(secret),
	} {
		if keys, err := ParseKeys(text); err != nil || !bytes.Equal(keys[0].secret, secret) {
			t.Errorf("%q: got %x, %v", text, keys, err)
		}
	}
	for _, text := range []string{"", "# nothing\n", "hunter2", digits[:30], "hunter2 is my password, and it's long", string(secret), digits + "\nhunter2"} {
		if _, err := ParseKeys(text); err == nil || !strings.Contains(err.Error(), "openssl rand") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: error = %v", text, err)
		}
	}
}

func TestMessages(t *testing.T) {
	t.Parallel()
	const full = chunkSize + tagSize
	for _, size := range []int{0, 1, chunkSize - 1, chunkSize, chunkSize + 1, 3 * chunkSize} {
		data := make([]byte, size)
		rand.Read(data)
		message, err := newKeys(t, "a").encrypt(data)
		must(t, err)
		keys := newKeys(t, "ba")
		if got, err := keys.decrypt(message); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%d bytes became %d: %v", size, len(got), err)
		}
		if _, got, _ := keys.decrypter(bytes.NewReader(message), int64(len(message))); got != int64(size) {
			t.Errorf("%d bytes are announced as %d", size, got)
		}
		if again, _ := newKeys(t, "a").encrypt(data); bytes.Equal(again[headerSize:], message[headerSize:]) {
			t.Errorf("%d bytes are encrypted alike twice", size)
		}
		flipped := slices.Clone(message)
		flipped[headerSize] ^= 1
		damaged := [][]byte{flipped, message[:len(magic)], message[:headerSize], message[:len(message)-1], message[:len(message)-tagSize]}
		if size > 2*chunkSize {
			body := message[headerSize:]
			damaged = append(damaged, slices.Concat(message[:headerSize], body[full:2*full], body[:full], body[2*full:]))
		}
		for n, message := range damaged {
			if _, err := keys.decrypt(message); err == nil {
				t.Errorf("%d bytes: damage %d isn't noticed", size, n)
			}
		}
	}
}
