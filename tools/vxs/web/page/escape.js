// Makes the text that guests control safe to display, and different values look different.

/// Control and formatting characters, and every space but the ordinary one.
const invisibleCharacters = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
const escapes = { '\n': '\\n', '\t': '\\t', '\r': '\\r', '\0': '\\0' };

/// Uses the notation of vxs for ASCII: \n or \x1b. Other characters become \u202e or \u{e0001}.
function escapeCharacter(character) {
  const code = character.codePointAt(0);
  const digits = code.toString(16);
  if (code < 0x80) return escapes[character] ?? `\\x${digits.padStart(2, '0')}`;
  return code > 0xffff ? `\\u{${digits}}` : `\\u${digits.padStart(4, '0')}`;
}

export const escapeInvisible = (text) => text.replace(invisibleCharacters, escapeCharacter);
export const escapeNonAscii = (text) => text.replace(/\P{ASCII}/gu, escapeCharacter);

/// vxs prints a node's value as it is. Its descriptions already have doubled backslashes.
const isNodeValue = (object, key) =>
  key === 'old_value' || key === 'new_value' || (key === 'value' && 'schema' in object);
const doubleBackslashes = (text) => text.replaceAll('\\', '\\\\');

/// Escapes the strings of an object. For binary data, vxs adds the field NAME_base64, which
/// replaces the field NAME.
function escapeFields(object) {
  for (const [key, value] of Object.entries(object)) {
    if (typeof value !== 'string') continue;
    const bytes = object[`${key}_base64`];
    const text = bytes
      ? doubleBackslashes(atob(bytes)).replace(
          /\P{ASCII}/gu,
          (c) => `\\x${c.charCodeAt(0).toString(16)}`,
        )
      : isNodeValue(object, key)
        ? doubleBackslashes(value)
        : value;
    object[key] = escapeInvisible(text);
  }
  return object;
}

/// Parses a line of `vxs --json`. That is ASCII, so a line without a backslash needs no escaping.
export const parseRow = (line) =>
  line.includes('\\')
    ? JSON.parse(line, (_, value) =>
        value && typeof value === 'object' ? escapeFields(value) : value,
      )
    : JSON.parse(line);
