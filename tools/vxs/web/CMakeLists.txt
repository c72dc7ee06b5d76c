# The web UI of `vxs web`. Its files are embedded in the binary unmodified.
set(page
  api.js app.js changes.js chart.js client.js compare.js escape.js filters.js gestures.js graph.js
  histogram.js hosts.js icon.svg index.html keyboard.js lanes.js limits.js log.js node_changes.js
  node_panel.js overview.js preact.js races.js range.js route.js search.js search_box.js session.js
  style.css time.js timeline.js transaction_chart.js transaction_details.js transaction_layout.js
  transactions.js tree.js vm_panel.js vms.js waterfall.js widgets.js writers.js xen.js)
set(labels "")
set(rows "")
set(files "")
foreach(name ${page})
  string(MAKE_C_IDENTIFIER "vxs_page_${name}" label)
  set(file ${CMAKE_CURRENT_SOURCE_DIR}/page/${name})
  list(APPEND files ${file})
  string(APPEND labels "asm(\".pushsection .rodata\\n${label}: .incbin \\\"${file}\\\"\\n\"\n"
    "    \"${label}_end: .byte 0\\n.popsection\");\n"
    "extern \"C\" const char ${label}[], ${label}_end[];\n")
  string(APPEND rows "      Asset{\"${name}\", {${label}, ${label}_end}},\n")
endforeach()
file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/assets.cc CONTENT "#include \"tools/vxs/web/assets.hh\"

#include <array>

${labels}
namespace vxs::web {

std::span<const Asset> assets() {
  static const std::array kAssets{
${rows}  };
  return kAssets;
}

}  // namespace vxs::web
")
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/assets.cc PROPERTIES OBJECT_DEPENDS "${files}")
add_library(vxs_web_assets STATIC ${CMAKE_CURRENT_BINARY_DIR}/assets.cc)
target_link_libraries(vxs_web_assets PRIVATE vxs_flags)
# Bypass ccache, which does not track files included with .incbin. A unity build would lose
# OBJECT_DEPENDS, and keep the old files after an edit.
set_target_properties(vxs_web_assets PROPERTIES CXX_COMPILER_LAUNCHER "" UNITY_BUILD OFF)
