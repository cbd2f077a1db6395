// This class has its own module, so that commands can recognize it without loading Wrangler.

/** The configuration is invalid. The message is one line for the user, without a stack. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
}
