// The rule for a Host field and the authority of a target: uri-host [":" port] of RFC 9110, section 7.2, with a host that is not
// empty (RFC 3986, section 3.2.2).

func isValidHost(_ bytes: Bytes, _ range: ByteRange) -> Bool {
  var index = range.offset
  let end = range.endOffset
  if index < end && bytes[index] == 91 {
    while index < end && bytes[index] != 93 { index += 1 }
    guard index < end, isIPv6(bytes, range.offset + 1, index) else { return false }
    index += 1
  } else {
    // unreserved and sub-delims as a bit per ASCII code; "%" only before two hexadecimal digits.
    let first = index
    while index < end {
      let byte = bytes[index]
      let word: UInt64 = byte < 64 ? 0x2bff_7fd2_0000_0000 : 0x47ff_fffe_87ff_fffe
      if byte < 128 && (word &>> UInt64(byte & 63)) & 1 == 1 {
        index &+= 1
      } else if byte == 37 && index + 2 < end && isHexadecimal(bytes[index + 1]) && isHexadecimal(bytes[index + 2]) {
        index += 3
      } else {
        break
      }
    }
    if index == first { return false }
  }
  if index == end { return true }
  if bytes[index] != 58 || end - index > 6 { return false }
  index += 1
  while index < end {
    if !isDigit(bytes[index]) { return false }
    index += 1
  }
  return true
}

/// Eight groups of one to four digits, or fewer with one "::" for zeroes in their place; the last two may be an IPv4 address.
/// Addresses of later versions ("v7.x") are nobody's.
private func isIPv6(_ bytes: Bytes, _ start: Int, _ end: Int) -> Bool {
  var index = start
  var groupCount = 0
  var isShortened = false
  if end - start >= 2 && bytes[start] == 58 {
    // Only "::" begins with a colon.
    if bytes[start + 1] != 58 { return false }
    isShortened = true
    index += 2
  }
  while index < end {
    let first = index
    while index < end && isHexadecimal(bytes[index]) { index += 1 }
    if index < end && bytes[index] == 46 {
      groupCount += 2
      return isIPv4(bytes, first, end) && (isShortened ? groupCount < 8 : groupCount == 8)
    }
    groupCount += 1
    if !(1...4).contains(index - first) || groupCount > 8 { return false }
    if index == end { break }
    if bytes[index] != 58 || index + 1 == end { return false }
    index += 1
    if bytes[index] == 58 {
      if isShortened { return false }
      isShortened = true
      index += 1
    }
  }
  return isShortened ? groupCount < 8 : groupCount == 8
}

/// Four numbers up to 255 without zeroes before them.
private func isIPv4(_ bytes: Bytes, _ start: Int, _ end: Int) -> Bool {
  var index = start
  for part in 0..<4 {
    if part > 0 {
      guard index < end, bytes[index] == 46 else { return false }
      index += 1
    }
    let first = index
    var value = 0
    while index < end && index - first < 3 && isDigit(bytes[index]) {
      value = value * 10 + Int(bytes[index] - 48)
      index += 1
    }
    guard index > first, value <= 255, index - first == 1 || bytes[first] != 48 else { return false }
  }
  return index == end
}

func isHexadecimal(_ byte: UInt8) -> Bool { isDigit(byte) || lowercased(byte) &- 97 < 6 }
