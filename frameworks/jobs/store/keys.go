package store

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// An encrypted message consists of the magic string, a key ID, a salt, and chunks sealed with AES-256-GCM. Each message
// derives its own AES key from the configured key and the salt, so the chunk number is a safe nonce. All chunks are
// full except the last, which is always shorter than chunkSize, so a truncated message can't pass for a whole one.
const (
	magic      = "mezzo-encrypted-1 " // can't be mistaken for the start of unencrypted JSON
	idSize     = 16
	saltSize   = 32
	headerSize = len(magic) + idSize + saltSize
	chunkSize  = 64 << 10
	tagSize    = 16
	// minKey is the minimum size of a key, in bytes.
	minKey = 16
)

var errDamaged = errors.New("the encrypted data is damaged")

// Keys encrypt what a scheduler writes. The first key encrypts, and any key can decrypt. Without keys, nothing is encrypted.
type Keys []key

type key struct {
	// id is derived from the secret, and doesn't reveal it.
	id     string
	secret []byte
}

// ParseKeys reads a key from each line, in hex or base64. It skips empty lines, and comments that begin with #.
func ParseKeys(text string) (keys Keys, _ error) {
	const hint = "create one with `openssl rand -hex 32`"
	// Not textfile: after a rotation, each line can have its own encoding, and a store only opens if its key file still does.
	text = strings.NewReplacer("\ufeff", "", "\xff\xfe", "", "\x00", "").Replace(text)
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		secret, err := hex.DecodeString(line)
		if err != nil {
			secret, err = base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(line, "=")))
		}
		if err != nil || len(secret) < minKey {
			return nil, fmt.Errorf("line %d isn't a key of at least %d bytes in hex or base64; %s", n+1, minKey, hint)
		}
		id, err := hkdf.Key(sha256.New, secret, nil, "mezzo jobs key ID", idSize/2)
		if err != nil {
			return nil, fmt.Errorf("derive key: %w", err)
		}
		keys = append(keys, key{hex.EncodeToString(id), secret})
	}
	if len(keys) == 0 {
		return nil, errors.New("it has no key; " + hint)
	}
	return keys, nil
}

func (k Keys) find(id string) (key, error) {
	if at := slices.IndexFunc(k, func(k key) bool { return k.id == id }); at >= 0 {
		return k[at], nil
	}
	if len(k) == 0 {
		return key{}, errors.New("it's encrypted; set encryption_key_file to the file with its key")
	}
	return key{}, errors.New("it's encrypted with a key that isn't in encryption_key_file; put that key back, in any line")
}

// chunks encrypts or decrypts the chunks of one message, in order.
type chunks struct {
	cipher.AEAD

	count uint64
}

func (k key) chunks(salt []byte) (c chunks, _ error) {
	derived, err := hkdf.Key(sha256.New, k.secret, salt, "mezzo jobs message", 32)
	if err != nil {
		return c, fmt.Errorf("derive key: %w", err)
	}
	block, err := aes.NewCipher(derived)
	if err == nil {
		c.AEAD, err = cipher.NewGCM(block)
	}
	return c, err
}

func (c *chunks) nextNonce() []byte {
	c.count++
	return binary.BigEndian.AppendUint64(make([]byte, c.NonceSize()-8, c.NonceSize()), c.count)
}

type encrypter struct {
	chunks

	to      io.Writer
	pending []byte
}

// encrypter starts an encrypted message by writing its header. k must not be empty.
func (k Keys) encrypter(w io.Writer) (*encrypter, error) {
	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // it never fails
	c, err := k[0].chunks(salt)
	if err == nil {
		_, err = w.Write(append([]byte(magic+k[0].id), salt...))
	}
	return &encrypter{chunks: c, to: w}, err
}

// Write implements io.Writer.
func (e *encrypter) Write(data []byte) (n int, err error) {
	for n < len(data) && err == nil {
		more := min(len(data)-n, chunkSize-len(e.pending))
		if e.pending, n = append(e.pending, data[n:n+more]...), n+more; len(e.pending) == chunkSize {
			err = e.flush()
		}
	}
	return n, err
}

// flush seals and writes the pending chunk. Call it once after the last Write to end the message.
func (e *encrypter) flush() error {
	sealed := e.Seal(e.pending[:0], e.nextNonce(), e.pending, nil)
	e.pending = sealed[:0]
	_, err := e.to.Write(sealed)
	return err
}

type decrypter struct {
	chunks

	from           io.Reader
	buffer, unread []byte
	// left is how many bytes remain to be read from the source.
	left int64
}

// decrypter takes r and its length, and returns a reader for the plaintext and the plaintext's size. Unencrypted data passes through.
func (k Keys) decrypter(r io.Reader, size int64) (io.Reader, int64, error) {
	buffered := bufio.NewReaderSize(r, headerSize)
	header, _ := buffered.Peek(headerSize) // if Peek fails, the next read reports the error
	if !bytes.HasPrefix(header, []byte(magic)) {
		return buffered, size, nil
	}
	const full = chunkSize + tagSize
	if size -= int64(headerSize); len(header) < headerSize || size%full < tagSize {
		return nil, 0, errDamaged
	}
	found, err := k.find(string(header[len(magic):][:idSize]))
	if err != nil {
		return nil, 0, err
	}
	c, err := found.chunks(header[len(magic)+idSize:])
	_, _ = buffered.Discard(headerSize) // can't fail: Peek has buffered these bytes
	return &decrypter{chunks: c, from: buffered, buffer: make([]byte, min(size, full)), left: size}, size - (size/full+1)*tagSize, err
}

// Read implements io.Reader.
func (d *decrypter) Read(into []byte) (n int, err error) {
	for len(d.unread) == 0 {
		if d.left == 0 {
			return 0, io.EOF
		}
		sealed := d.buffer[:min(d.left, int64(len(d.buffer)))]
		if _, err := io.ReadFull(d.from, sealed); err != nil {
			return 0, fmt.Errorf("read encrypted data: %w", err)
		}
		if d.unread, err = d.Open(sealed[:0], d.nextNonce(), sealed, nil); err != nil {
			return 0, errDamaged
		}
		d.left -= int64(len(sealed))
	}
	n = copy(into, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

func (k Keys) encrypt(data []byte) ([]byte, error) {
	if len(k) == 0 {
		return data, nil
	}
	message := bytes.NewBuffer(make([]byte, 0, headerSize+len(data)+(len(data)/chunkSize+1)*tagSize))
	e, err := k.encrypter(message)
	if err != nil {
		return nil, err
	}
	_, err = e.Write(data)
	err = cmp.Or(err, e.flush())
	return message.Bytes(), err
}

func (k Keys) decrypt(message []byte) ([]byte, error) {
	if !bytes.HasPrefix(message, []byte(magic)) {
		return message, nil
	}
	r, size, err := k.decrypter(bytes.NewReader(message), int64(len(message)))
	if err != nil {
		return nil, err
	}
	data := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = data.ReadFrom(r)
	return data.Bytes(), err
}
