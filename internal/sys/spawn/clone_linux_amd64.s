#include "textflag.h"

#define SYS_exit 60

// func clone(call, first, second uintptr, steps *step, failed *int) int
TEXT ·clone(SB), NOSPLIT|NOFRAME, $0-48
	MOVQ call+0(FP), AX
	MOVQ first+8(FP), DI
	MOVQ second+16(FP), SI
	MOVQ steps+24(FP), R12
	MOVQ failed+32(FP), R13
	SYSCALL
	TESTQ AX, AX
	JZ next
	MOVQ AX, ret+40(FP)
	RET

next:
	MOVQ 0(R12), AX
	MOVQ 8(R12), DI
	MOVQ 16(R12), SI
	MOVQ 24(R12), DX
	MOVQ 32(R12), R10
	ADDQ $40, R12
	SYSCALL
	TESTQ AX, AX
	JGE next
	MOVQ AX, (R13)
	MOVQ $SYS_exit, AX
	MOVQ $1, DI
	SYSCALL
	INT $3
