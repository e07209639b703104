package runstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

const (
	frameHeader = 12       // length, CRC of the length, CRC of the payload: 4 bytes each, little-endian
	maxFrame    = 64 << 20 // bytes; a longer frame is never written
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Reasons why a file can't be read.
var (
	errCut       = errors.New("the file ends in the middle of a record")
	errCorrupt   = errors.New("checksum does not match")
	errMalformed = errors.New("malformed record")
	errMissing   = errors.New("the file is missing")
)

// appendFrame appends a frame with a payload.
func appendFrame(b, payload []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(payload)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[len(b)-4:], castagnoli))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(payload, castagnoli))
	return append(b, payload...)
}

// nextFrame returns the payload of the first frame and the rest of b. The error is errCut if b ends too early. The
// length has its own CRC, because otherwise a wrong length would look like a file that was cut off.
func nextFrame(b []byte) (payload, rest []byte, err error) {
	if len(b) < frameHeader {
		return nil, nil, errCut
	}
	if crc32.Checksum(b[:4], castagnoli) != binary.LittleEndian.Uint32(b[4:]) {
		return nil, nil, errCorrupt
	}
	n, sum := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[8:])
	b = b[frameHeader:]
	if uint64(len(b)) < uint64(n) {
		return nil, nil, errCut
	}
	if crc32.Checksum(b[:n], castagnoli) != sum {
		return nil, nil, errCorrupt
	}
	return b[:n], b[n:], nil
}

// copyFrame appends the file's next frame to b. If the frame is damaged, it appends enough for nextFrame to report the error.
func copyFrame(b *bytes.Buffer, in io.Reader) error {
	start := b.Len()
	if err := copyUpTo(b, in, frameHeader); err != nil {
		return err
	}
	head := b.Bytes()[start:]
	if _, _, err := nextFrame(head); len(head) < frameHeader || !errors.Is(err, errCut) {
		return nil
	}
	return copyUpTo(b, in, int64(binary.LittleEndian.Uint32(head)))
}

// copyUpTo is like io.CopyN, but reaching the end of the file isn't an error.
func copyUpTo(b *bytes.Buffer, in io.Reader, n int64) error {
	_, err := b.ReadFrom(io.LimitReader(in, n))
	return err
}

// An operation in a batch is one of these bytes, the key, and for a put the value. The lengths are varints.
const (
	opPut    = 1
	opDelete = 2
)

func appendOps(b []byte, ops []record.Op) []byte {
	for _, op := range ops {
		if op.Value == nil {
			b = appendBlock(append(b, opDelete), op.Key)
			continue
		}
		b = appendBlock(append(b, opPut), op.Key)
		b = appendBlock(b, op.Value)
	}
	return b
}

func appendBlock[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

// eachOp calls do for each operation of a batch, in order. The values are slices of the payload. If the batch is
// malformed, eachOp doesn't call do at all.
func eachOp(payload []byte, do func(record.Op)) error {
	var ops []record.Op
	for rest := payload; len(rest) > 0; {
		kind := rest[0]
		key, after, ok := block(rest[1:])
		if !ok {
			return errMalformed
		}
		op := record.Op{Key: string(key)}
		switch kind {
		case opDelete:
		case opPut:
			if op.Value, after, ok = block(after); !ok {
				return errMalformed
			}
		default:
			return fmt.Errorf("%w: operation %d", errMalformed, kind)
		}
		rest = after
		ops = append(ops, op)
	}
	for _, op := range ops {
		do(op)
	}
	return nil
}

// block reads a length and that many bytes from b. v is never nil if ok is true.
func block(b []byte) (v, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	b = b[size:]
	return b[:n:n], b[n:], true
}
