// Windows has no permission bits: it reports every writable file as 0o666. Tests of modes run on the other systems.

export const HAS_FILE_MODES = process.platform !== "win32";
