// An empty package of ICU data. Yams links all of Foundation, which brings 34 MB of locales, calendars and time zones that Afloat
// never reads. The linker finds this symbol first and leaves them out. A toolchain with another version of ICU links its own data.

#include <stdint.h>

const struct {
  _Alignas(16) uint16_t head_size;
  uint8_t magic[2];
  uint16_t description_size, reserved;
  uint8_t is_big_endian, charset, character_size, reserved_too;
  char format[4];
  uint8_t format_version[4], data_version[4], padding[8];
  uint32_t entry_count, room[7];
} icudt76_dat = {
    .head_size = 32,
    .magic = {0xda, 0x27},
    .description_size = 20,
    .is_big_endian = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__,
    .character_size = 2,
    .format = {'T', 'o', 'C', 'P'},
    .format_version = {1},
};
