#include "textflag.h"

#define SYS_exit 93

// func clone(call, first, second uintptr, steps *step, failed *int) int
TEXT ·clone(SB), NOSPLIT|NOFRAME, $0-48
	MOVD call+0(FP), R8
	MOVD first+8(FP), R0
	MOVD second+16(FP), R1
	MOVD steps+24(FP), R12
	MOVD failed+32(FP), R13
	SVC
	CBZ R0, next
	MOVD R0, ret+40(FP)
	RET

next:
	MOVD 0(R12), R8
	MOVD 8(R12), R0
	MOVD 16(R12), R1
	MOVD 24(R12), R2
	MOVD 32(R12), R3
	ADD $40, R12
	SVC
	TBZ $63, R0, next
	MOVD R0, (R13)
	MOVD $SYS_exit, R8
	MOVD $1, R0
	SVC
	UNDEF
