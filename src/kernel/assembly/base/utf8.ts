/** Well-formed UTF-8 as RFC 3629 and Go have it: no overlong forms, no surrogates, nothing above U+10FFFF. */
export function isUtf8(at: usize, length: u32): bool {
  const end = at + length;
  let p = at;
  while (p < end) {
    while (end - p >= 8 && (load<u64>(p) & 0x8080808080808080) == 0) p += 8;
    if (p >= end) return true;
    const lead: u32 = load<u8>(p);
    if (lead < 0x80) {
      p++;
      continue;
    }
    let following: u32;
    let low: u32 = 0x80;
    let high: u32 = 0xbf;
    if (lead < 0xc2) return false;
    if (lead < 0xe0) following = 1;
    else if (lead < 0xf0) {
      following = 2;
      if (lead == 0xe0) low = 0xa0;
      if (lead == 0xed) high = 0x9f;
    } else if (lead < 0xf5) {
      following = 3;
      if (lead == 0xf0) low = 0x90;
      if (lead == 0xf4) high = 0x8f;
    } else return false;
    if (end - p <= following) return false;
    const second: u32 = load<u8>(p, 1);
    if (second < low || second > high) return false;
    for (let i: u32 = 2; i <= following; i++) if ((load<u8>(p + i) & 0xc0) != 0x80) return false;
    p += following + 1;
  }
  return true;
}
