// Decodes Xenstore's conventions for display: disk numbers, Xenbus states, permissions and errors.

import tables from './xen_tables.js'; // The server generates this module from store/xen.

export const { domainsPath } = tables;
export const domainPath = (domid) => `${domainsPath}/${domid}`;

/// Returns a disk's name as defined in xen-vbd-interface(7), such as xvda for 51712, or null for a
/// reserved number. store/xen/device.cc does the same for vxs.
function diskName(id) {
  const number = /^[1-9]\d{0,8}$/.test(id) ? Number(id) : 0;
  const [major, minor] = [number >> 8, number & 0xff];
  let disk;
  if (number >> 28 === 1) disk = ['xvd', major & 0xfffff, minor];
  else if (major === 202 || major === 8)
    disk = [major === 8 ? 'sd' : 'xvd', minor >> 4, minor & 0xf];
  else if ((major === 3 || major === 22) && minor < 128)
    disk = ['hd', (major === 3 ? 0 : 2) + (minor >> 6), minor & 0x3f];
  else return null;
  const letters = (index) =>
    index < 0 ? '' : letters(Math.floor(index / 26) - 1) + String.fromCharCode(97 + (index % 26));
  return `${disk[0]}${letters(disk[1])}${disk[2] || ''}`;
}

const devicePaths = tables.deviceDirectories.map((directory) => {
  const pattern = directory
    .replace(/DOMID/g, '\\d+')
    .replace('UUID', '[^/]+')
    .replace(/CLASS|ID/g, '([^/]+)');
  return new RegExp(`^${pattern}(?:/(.*))?$`);
});

/// Returns {disk, key} for a path in or of a device's directory, otherwise {}. `disk` is null for
/// other devices, and `key` is '' for the directory itself.
export function parseDevicePath(path) {
  const pattern = devicePaths.find((each) => each.test(path));
  if (!pattern) return {};
  const [, deviceClass, id, key = ''] = pattern.exec(path);
  return { disk: tables.frontendClasses[deviceClass] === 'vbd' ? diskName(id) : null, key };
}

/// Returns the meaning of a coded value, such as "Connected" for state 4, or null.
export function explainValue(path, value) {
  const { key } = parseDevicePath(path);
  if (key === 'state' && /^[0-8]$/.test(value)) return tables.xenbusStates[value];
  return key === 'virtual-device' ? diskName(value) : null;
}

/// Whether the node is an error report from a hotplug script or a driver.
export function isErrorValue(path, value) {
  if (path.endsWith('/hotplug-status')) return value === 'error' || value === 'busy';
  return Boolean(value) && /\/hotplug-error$|\/error\/(.*\/)?error$/.test(path);
}

const accessNames = { n: 'none', r: 'read', w: 'write', b: 'read and write' };

/// Converts "n0,r4#71" to "owner: dom0, dom4: read, others: none". The owner has full access
/// whatever its own entry says.
export function explainPermissions(permissions) {
  if (!/^[nrwb]\d/.test(permissions)) return permissions; // "unknown", in an ingested history.
  const [owner, ...others] = permissions.split(',').map((entry) => ({
    access: accessNames[entry[0]],
    domain: `dom${parseInt(entry.slice(1), 10)}${entry.endsWith('#stale') ? ' (destroyed)' : ''}`,
  }));
  const grants = others
    .filter(({ domain }) => domain !== owner.domain)
    .map(({ domain, access }) => `${domain}: ${access}`);
  return [`owner: ${owner.domain}`, ...grants, `others: ${owner.access}`].join(', ');
}
