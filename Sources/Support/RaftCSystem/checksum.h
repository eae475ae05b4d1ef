#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#if defined(__x86_64__)

/// Whether this processor has the instructions for CRC-32C.
static inline bool csystem_has_crc32c(void) { return __builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("pclmul"); }

typedef long long csystem_two_words __attribute__((vector_size(16)));

__attribute__((always_inline)) static inline uint64_t csystem_load_word(const unsigned char *_Nonnull bytes) {
  uint64_t word;
  memcpy(&word, bytes, 8);
  return word;
}

/// Returns what a CRC-32C becomes after n more zero bytes. The factor is x^(8n - 33) modulo the polynomial, with reversed bits.
__attribute__((target("sse4.2,pclmul"))) static inline uint64_t csystem_shift_crc32c(uint64_t crc, uint32_t factor) {
  csystem_two_words left = {(long long)crc, 0}, right = {factor, 0};
  return __builtin_ia32_crc32di(0, (uint64_t)__builtin_ia32_pclmulqdq128(left, right, 0)[0]);
}

/// Continues a CRC-32C, which is not inverted here, over `count` bytes. Only if that is supported.
__attribute__((target("sse4.2,pclmul"))) static inline uint32_t csystem_crc32c(
    uint32_t crc, const void *_Nullable bytes, size_t count) {
  const unsigned char *next = (const unsigned char *)bytes;
  uint64_t running = crc;
  // Each step waits three cycles for the one before, so three runs of 512 bytes take no longer than one.
  for (; count >= 1536; next += 1536, count -= 1536) {
    uint64_t second = 0, third = 0;
    for (size_t offset = 0; offset < 512; offset += 8) {
      running = __builtin_ia32_crc32di(running, csystem_load_word(next + offset));
      second = __builtin_ia32_crc32di(second, csystem_load_word(next + 512 + offset));
      third = __builtin_ia32_crc32di(third, csystem_load_word(next + 1024 + offset));
    }
    running = csystem_shift_crc32c(running, 0x170076FA) ^ csystem_shift_crc32c(second, 0xDD7E3B0C) ^ third;
  }
  for (; count >= 8; next += 8, count -= 8) running = __builtin_ia32_crc32di(running, csystem_load_word(next));
  for (; count > 0; next++, count--) running = __builtin_ia32_crc32qi((uint32_t)running, *next);
  return (uint32_t)running;
}

#else

static inline bool csystem_has_crc32c(void) { return false; }

static inline uint32_t csystem_crc32c(uint32_t crc, const void *_Nullable bytes, size_t count) { return crc; }

#endif
