/*
 * Selects the mechanism that a search removes, from the environment variable WITHOUT: its position in the model's list of mechanisms,
 * starting at 1. With 0, the model is complete. The choice is made at run time, so that all searches share one compilation.
 */
byte without;

#define HAS(mechanism) (without != mechanism)

inline readWithout() {
  c_code { now.without = getenv("WITHOUT") == NULL ? 0 : atoi(getenv("WITHOUT")); }
}
