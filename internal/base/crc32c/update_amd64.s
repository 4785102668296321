#include "go_asm.h"
#include "textflag.h"

// Below this number of bytes, joining three parts takes longer than it saves.
#define MIN_SPLIT 96

// func update(register uint32, p []byte) uint32
TEXT ·update(SB), NOSPLIT, $0-36
	MOVL register+0(FP), AX
	MOVQ p_base+8(FP), SI
	MOVQ p_len+16(FP), CX
	LEAQ ·shifts(SB), R10

split:
	CMPQ CX, $MIN_SPLIT
	JB   words

	// R8 is the number of words of a part, and R9 that of its bytes.
	MOVQ $const_maxWords, R8
	CMPQ CX, $(24*const_maxWords)
	JAE  sized
	IMUL3Q $43691, CX, R8 // This and the shift divide by 24.
	SHRQ $20, R8

sized:
	LEAQ (R8*8), R9
	LEAQ (SI)(R9*1), DI
	XORL BX, BX
	XORL DX, DX

parts:
	CRC32Q (SI), AX
	CRC32Q (SI)(R9*1), BX
	CRC32Q (SI)(R9*2), DX
	ADDQ $8, SI
	CMPQ SI, DI
	JB   parts

	// The first register moves over two parts, and the second over one.
	MOVQ AX, X0
	MOVL (R10)(R8*8), AX
	MOVQ AX, X1
	PCLMULQDQ $0, X1, X0
	MOVQ BX, X2
	MOVL (R10)(R8*4), BX
	MOVQ BX, X3
	PCLMULQDQ $0, X3, X2
	PXOR X2, X0
	MOVQ X0, BX
	XORL AX, AX
	CRC32Q BX, AX
	XORL DX, AX

	LEAQ (SI)(R9*2), SI
	LEAQ (R9)(R9*2), R9
	SUBQ R9, CX
	JMP  split

word:
	CRC32Q (SI), AX
	ADDQ $8, SI
	SUBQ $8, CX

words:
	CMPQ CX, $8
	JAE  word

	TESTQ $4, CX
	JZ   two
	CRC32L (SI), AX
	ADDQ $4, SI

two:
	TESTQ $2, CX
	JZ   one
	CRC32W (SI), AX
	ADDQ $2, SI

one:
	TESTQ $1, CX
	JZ   done
	CRC32B (SI), AX

done:
	MOVL AX, ret+32(FP)
	RET
