# The compiler options of tests/mutants/run, which passes this file as CMAKE_PROJECT_INCLUDE,
# and the targets to mutate as VXS_MUTATED.

set(VXS_MUTANTS ON)  # for vxs_optimise()

function(vxs_set_mutant_options)
  # With semantic interposition, the compiler does not inline a function that is defined in a .cc
  # file into its callers. An object file that is linked first can therefore replace that file's
  # part of a unity build.
  list(REMOVE_DUPLICATES VXS_MUTATED)
  set_property(TARGET ${VXS_MUTATED}
    APPEND PROPERTY COMPILE_OPTIONS -O1 -fPIC -fsemantic-interposition)

  # Only the baseline links the library that maps these counters to a file. %c keeps the counts of a
  # process that is killed, and %m shares a file between the runs of a program.
  set_property(TARGET ${VXS_MUTATED} APPEND PROPERTY COMPILE_OPTIONS
    -fprofile-instr-generate=/dev/shm/profiles/%c%m -fcoverage-mapping
    "SHELL:-mllvm -runtime-counter-relocation")

  # The tests spend most of their remaining time in these libraries.
  set(hot vxs_base vxs_fuzz_core vxs_fuzz_model vxs_journal vxs_test_oracle)
  set_property(TARGET ${hot} APPEND PROPERTY COMPILE_OPTIONS -O1)
  set_target_properties(${hot} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
endfunction()

cmake_language(DEFER CALL vxs_set_mutant_options)
