/**
 * The files of this folder declare the memory layouts and codes that the kernel and the host share.
 * Both compilers read them, so they hold only constants. These are AssemblyScript's types for tsc.
 */
type usize = number;
type u32 = number;
type i32 = number;
