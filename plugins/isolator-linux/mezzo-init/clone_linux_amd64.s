#include "textflag.h"

// func cloneAndRun(call, first, second uintptr, s *script) int
TEXT ·cloneAndRun(SB), NOSPLIT|NOFRAME, $0-40
	MOVQ call+0(FP), AX
	MOVQ first+8(FP), DI
	MOVQ second+16(FP), SI
	MOVQ s+24(FP), R12
	SYSCALL
	TESTQ AX, AX
	JZ child
	MOVQ AX, ret+32(FP)
	RET

child:
	// This is the new stack, so there is nothing to return to.
	PUSHQ R12
	CALL ·runScript(SB)
	POPQ R12
	INT $3
